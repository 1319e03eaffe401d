/**
 * `skein up --check`: tests the open messages and the stored states of a fleet against the code in
 * its file, and starts nothing.
 */
import { plural } from '../../../../core/kernel/plural.ts';
import type { FleetDefinition } from '../../../../features/fleet/index.ts';
import { clusterSource } from '../../../../features/fleet/inspect/cluster-source.ts';
import { embeddedSource, type FleetSource } from '../../../../features/fleet/inspect/source.ts';
import { checkStates, type StatesChecked } from '../../../../features/fleet/inspect/state-check.ts';
import { checkFleet } from '../../../../features/fleet/replay.ts';
import { SkeinError } from '../../../../core/kernel/index.ts';
import { ProblemError } from '../../../../platform/problem.ts';
import type { Parsed } from '../../../shared/flags.ts';
import { emit, type ExitCode, type Surface } from '../../../shared/surface.ts';
import { clean } from '../../../shared/terminal.ts';
import { operate } from '../../deployment.ts';

const SHOWN_MAX = 50;

export async function checkOpenMessages(
  definition: FleetDefinition,
  flags: Parsed,
  surface: Surface,
  json: boolean,
): Promise<ExitCode> {
  const { name } = definition;
  const report = async (source: FleetSource): Promise<ExitCode> => {
    const { partitions, unread } = source;
    const { open, failing } = await checkFleet(definition, partitions);
    const states = await checkStates(source, definition.agents);
    emit(
      surface,
      json,
      { schema: 'skein.fleet-check.v1', fleet: name, open, failing, states, unread },
      (style) => [
        `${name}: ${plural(open, 'open message')}${open === 0 ? '' : `, of which ${failing.length === 0 ? 'none' : failing.length} would fail with this code`}`,
        ...failing
          .slice(0, SHOWN_MAX)
          .map(({ agent, message, error }) =>
            style.paint('alarm', clean(`  ${agent} ${message}: ${error}`)),
          ),
        ...(failing.length > SHOWN_MAX
          ? [`  and ${failing.length - SHOWN_MAX} more; --json lists all`]
          : []),
        ...describeStates(states, (line) => style.paint('alarm', line)),
        ...unread.map((problem) => style.paint('alarm', clean(`not checked: ${problem}`))),
      ],
    );
    return failing.length + states.failing.length + unread.length === 0 ? 0 : 1;
  };
  const target = {
    reach: 'fleet',
    subject: null,
    fleet: name,
    requiresCluster: false,
    withoutRuns: true,
    create: true,
  } as const;
  return operate(flags, surface, target, async (deployment) => {
    const missing = (what: string): ProblemError =>
      new ProblemError({ kind: 'missing', what, next: 'pass --home or --store' });
    try {
      const source =
        deployment.kind === 'postgres'
          ? await clusterSource(await deployment.link())
          : embeddedSource(deployment.home, name);
      if (source === null) {
        throw missing(`the fleet ${name} has no stored data here, so nothing was checked`);
      }
      return await report(source);
    } catch (error) {
      throw error instanceof SkeinError && deployment.kind === 'directory'
        ? missing(error.message)
        : error;
    }
  });
}

function describeStates(
  { stored, failing, lacking }: StatesChecked,
  alarm: (line: string) => string,
): string[] {
  if (stored === 0) return [];
  const lines = [
    `${plural(stored, 'stored state')}, of which ${failing.length === 0 ? 'none' : failing.length} would fail with this code`,
  ];
  for (const { agent, key, error } of failing.slice(0, SHOWN_MAX)) {
    lines.push(alarm(clean(`  ${agent} ${JSON.stringify(key)}: ${error}`)));
  }
  for (const { agent, field, states } of lacking.slice(0, SHOWN_MAX)) {
    lines.push(
      clean(
        `  ${agent}: ${field} stays missing from ${plural(states, 'state')}; to fill it in, give it a default in stateSchema`,
      ),
    );
  }
  const hidden = Math.max(0, failing.length - SHOWN_MAX) + Math.max(0, lacking.length - SHOWN_MAX);
  return hidden === 0 ? lines : [...lines, `  and ${hidden} more; --json lists all`];
}
