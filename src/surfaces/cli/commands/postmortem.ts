/**
 * `skein postmortem`: reconstructs the impact and timeline of a run, a fleet or a state directory
 * from its ledgers.
 */
import { ledgerTarget } from '../../../operations/targets.ts';
import { unwrap } from '../../../platform/problem.ts';
import type { Parsed } from '../../shared/flags.ts';
import { iso } from '../../shared/iso-time.ts';
import {
  type ExitCode,
  type Surface,
  wantsJson,
  type Reply,
  conclude,
} from '../../shared/surface.ts';
import { operate } from '../deployment.ts';
import { readPeriod } from '../period.ts';
import { formatPostmortem } from './postmortem-markdown.ts';

const EXAMPLE = 'skein postmortem --since 2h --markdown';

export function postmortemCommand(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = flags.on('json') || (!flags.on('markdown') && wantsJson(surface, false));
  return conclude(surface, json, postmortem(flags, surface));
}

async function postmortem(flags: Parsed, surface: Surface): Promise<Reply> {
  const named = flags.words[0] ?? null;
  const period = unwrap(readPeriod(flags, surface.now(), EXAMPLE));
  return operate(flags, surface, ledgerTarget(named), async (deployment) => {
    const report = await deployment.postmortem(named, period);
    const subject =
      named ?? (deployment.kind === 'postgres' ? (await deployment.link()).fleet.name : null);
    const jsonWithIsoTimes = JSON.stringify(report, (key, value: unknown) =>
      (key === 'at' || key === 'orderedAt') && typeof value === 'number' ? iso(value) : value,
    );
    const document = {
      schema: 'skein.postmortem.v1',
      subject,
      ...(JSON.parse(jsonWithIsoTimes) as object),
    };
    return {
      document,
      text: () => formatPostmortem(subject, report),
      exit: report.verified ? 0 : 1,
    };
  });
}
