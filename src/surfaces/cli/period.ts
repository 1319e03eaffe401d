/**
 * Reads `--since` and `--until` as an age or an absolute time, for the commands that cover a period
 * of history.
 */
import { parseAge } from '../../operations/age.ts';
import type { Period } from '../../operations/ledger/index.ts';
import type { Outcome } from '../../platform/index.ts';
import { type Parsed, usage } from '../shared/flags.ts';

/** The zone is required, because a time without one could mean local time or UTC. */
const ISO_TIME = /^(\d{4}-\d\d-\d\d)[T ]\d\d:\d\d(?::\d\d(?:\.\d+)?)?(?:Z|[+-]\d\d:\d\d)$/;

export function readPeriod(flags: Parsed, now: number, example: string): Outcome<Period> {
  const period = { since: -Infinity, until: Infinity };
  for (const name of ['since', 'until'] as const) {
    const text = flags.text(name);
    if (text === null) continue;
    const age = parseAge(text);
    period[name] = age === null ? parseTime(text) : now - age;
    if (Number.isNaN(period[name])) {
      return usage(
        `--${name} takes an age such as 2h, or a time with a zone such as 2026-03-01T09:00Z, not "${text}"`,
        example,
      );
    }
  }
  return period.since > period.until
    ? usage('--since is later than --until', example)
    : { ok: true, value: period };
}

/** `Date.parse` alone would take 30 February for a day in March. */
function parseTime(text: string): number {
  const day = ISO_TIME.exec(text)?.[1];
  return day !== undefined && new Date(day).toJSON()?.startsWith(day)
    ? Date.parse(text.replace(' ', 'T'))
    : Number.NaN;
}
