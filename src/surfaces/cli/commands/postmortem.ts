/** `skein postmortem`: the impact and timeline of a run, a fleet or a state directory, from its ledgers. */
import type { Period } from '../../../operations/ledger/postmortem/types.ts';
import { ledgerTarget } from '../../../operations/targets.ts';
import { failure, unwrap } from '../../../platform/problem.ts';
import type { Outcome } from '../../../platform/types.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import { iso } from '../../shared/summary.ts';
import { type ExitCode, type Surface, wantsJson, type Reply, conclude } from '../../shared/surface.ts';
import { operateOnHistory } from '../deployment.ts';
import { parseAge } from '../../../operations/age.ts';
import { formatPostmortem } from './postmortem-markdown.ts';

const EXAMPLE = 'skein postmortem --since 2h --markdown';
/** A time without a zone has two readings, local time and UTC. */
const ISO_TIME = /^(\d{4}-\d\d-\d\d)[T ]\d\d:\d\d(?::\d\d(?:\.\d+)?)?(?:Z|[+-]\d\d:\d\d)$/;

export function verb(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = flags.on('json') || (!flags.on('markdown') && wantsJson(surface, false));
  return conclude(surface, json, postmortem(flags, surface));
}

async function postmortem(flags: Parsed, surface: Surface): Promise<Reply> {
  if (flags.on('json') && flags.on('markdown')) throw failure('usage', 'pass --json or --markdown, not both', EXAMPLE);
  const [named, period] = [flags.words[0] ?? null, unwrap(periodOf(flags, surface.now()))];
  return operateOnHistory(flags, surface, ledgerTarget(named), async (deployment) => {
    const written = await deployment.postmortem(named, period);
    const subject = named ?? (deployment.kind === 'postgres' ? (await deployment.link()).fleet.name : null);
    const timed = JSON.stringify(written, (key, value: unknown) =>
      (key === 'at' || key === 'orderedAt') && typeof value === 'number' ? iso(value) : value,
    );
    const document = { schema: 'skein.postmortem.v1', subject, ...(JSON.parse(timed) as object) };
    return { document, text: () => formatPostmortem(subject, written), exit: written.verified ? 0 : 1 };
  });
}

function periodOf(flags: Parsed, now: number): Outcome<Period> {
  const period = { since: -Infinity, until: Infinity };
  for (const name of ['since', 'until'] as const) {
    const text = flags.text(name);
    if (text === null) continue;
    const age = parseAge(text);
    period[name] = age === null ? parseTime(text) : now - age;
    if (Number.isNaN(period[name]))
      return usage(`--${name} takes an age such as 2h, or a time with a zone such as 2026-03-01T09:00Z, not "${text}"`, EXAMPLE);
  }
  return period.since > period.until ? usage('--since is later than --until', EXAMPLE) : { ok: true, value: period };
}

/** `Date.parse` alone would take 30 February for a day in March. */
function parseTime(text: string): number {
  const day = ISO_TIME.exec(text)?.[1];
  return day !== undefined && new Date(day).toJSON()?.startsWith(day) ? Date.parse(text.replace(' ', 'T')) : Number.NaN;
}
