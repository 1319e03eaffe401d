/** `skein postmortem`: the impact and timeline of a run, a fleet or a state directory, from its ledgers. */
import { localPostmortem } from '../../../operations/ledger/postmortem/local.ts';
import type { Period, Postmortem } from '../../../operations/ledger/postmortem/types.ts';
import type { Outcome } from '../../../platform/types.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import { homeOf, openState } from '../../shared/home.ts';
import { iso } from '../../shared/summary.ts';
import { emit, type ExitCode, fail, type Surface, wantsJson } from '../../shared/surface.ts';
import { withCluster } from '../cluster/link.ts';
import { parseAge } from './age.ts';
import { formatPostmortem } from './postmortem-markdown.ts';

const EXAMPLE = 'skein postmortem --since 2h --markdown';
/** A time without a zone has two readings, local time and UTC. */
const ISO_TIME = /^(\d{4}-\d\d-\d\d)[T ]\d\d:\d\d(?::\d\d(?:\.\d+)?)?(?:Z|[+-]\d\d:\d\d)$/;

export async function verb(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = flags.on('json') || (!flags.on('markdown') && wantsJson(surface, false));
  if (json && flags.on('markdown')) return fail(surface, json, usage('pass --json or --markdown, not both', EXAMPLE).problem);
  const period = periodOf(flags, surface.now());
  if (!period.ok) return fail(surface, json, period.problem);
  const subject = flags.words[0] ?? null;
  if (!flags.on('local') && !/^(?:run\/)?\d+$/.test(subject ?? '')) {
    const code = await withCluster(flags, surface, async (link) => {
      const { clusterPostmortem } = await import('../../../operations/ledger/postmortem/in-cluster.ts');
      const home = homeOf(flags, surface);
      const written = await clusterPostmortem(link, subject, period.value, home.ok ? home.value : undefined);
      return print(subject ?? link.fleet.name, written, json, surface);
    });
    if (code !== null) return code;
  }
  const here = await openState(flags, surface);
  if (!here.ok) return fail(surface, json, here.problem);
  return print(subject, await localPostmortem(here.value.home, subject, period.value), json, surface);
}

function print(subject: string | null, written: Outcome<Postmortem>, json: boolean, surface: Surface): ExitCode {
  if (!written.ok) return fail(surface, json, written.problem);
  const timed = JSON.stringify(written.value, (key, value: unknown) =>
    (key === 'at' || key === 'orderedAt') && typeof value === 'number' ? iso(value) : value,
  );
  emit(surface, json, { schema: 'skein.postmortem.v1', subject, ...(JSON.parse(timed) as object) }, () =>
    formatPostmortem(subject, written.value),
  );
  return written.value.verified ? 0 : 1;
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
