/** `skein cancel --all`: cancels the unfinished messages that match, after a confirmation. */
import { plural } from '../../../core/kernel/plural.ts';
import type { MessageFilter } from '../../../features/fleet/index.ts';
import { cancelMessages, planCancel } from '../../../operations/message-cancel.ts';
import type { Parsed } from '../../shared/flags.ts';
import { emit, type ExitCode, type Surface } from '../../shared/surface.ts';
import { clean } from '../../shared/terminal.ts';
import { confirmPlan } from '../confirmation.ts';
import { operate } from '../deployment.ts';
import { withFleet } from './running-fleet.ts';

export function cancelAll(
  filter: MessageFilter,
  flags: Parsed,
  surface: Surface,
): Promise<ExitCode> {
  return withFleet('cancel', flags, surface, async (connection, json) => {
    const fleet = connection.fleet.name;
    const target = {
      reach: 'fleet',
      subject: null,
      fleet,
      requiresCluster: false,
      withoutRuns: true,
    } as const;
    const plan = await operate(flags, surface, target, (deployment) =>
      planCancel(deployment, fleet, filter),
    );
    const { ids, groups, summary, notes } = plan;
    const counts = groups.map(({ agent, state, count }) => `  ${agent}: ${count} ${state}`);
    const lines = [
      `${plural(ids.length, 'message')} of ${fleet} will be cancelled.`,
      ...counts,
      summary,
      ...notes,
    ];
    if (flags.on('dry-run')) {
      emit(surface, json, { schema: 'skein.cancel-plan.v1', fleet, ...plan }, () =>
        lines.map((line) => clean(line)),
      );
      return 0;
    }
    const refusal =
      ids.length === 0 ? null : await confirmPlan(flags, surface, 'cancels messages', lines);
    if (refusal !== null) return refusal;
    const { cancelled, gone, failed } = await cancelMessages(connection, ids);
    const problems = [
      ...failed.map(({ id, error }) => `${id} was not cancelled: ${error}`),
      ...notes,
    ];
    emit(
      surface,
      json,
      { schema: 'skein.messages-cancelled.v1', fleet, cancelled, gone, failed, notes },
      (style) => [
        `cancelled ${plural(cancelled.length, 'message')}${gone.length === 0 ? '' : `; ${gone.length} had already ended`}`,
        ...problems.map((line) => style.paint('alarm', clean(line))),
      ],
    );
    return problems.length === 0 ? 0 : 1;
  });
}
