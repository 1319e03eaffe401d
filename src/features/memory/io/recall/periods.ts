/** Finds the day, week or month that a recall query names, in the local time zone. */

const MONTHS =
  'january february march april may june july august september october november december'.split(
    ' ',
  );
const MONTH = `(${MONTHS.join('|')})`;
const DAY = String.raw`(\d{1,2})(?:st|nd|rd|th)?`;
const ISO = /\b(\d{4})-(0[1-9]|1[0-2])(?:-(\d\d))?(?!\d)/;
const WRITTEN = new RegExp(String.raw`\b(?:${DAY} (?:of )?)?${MONTH}(?: ${DAY})?,? (\d{4})\b`, 'i');
const RELATIVE = /\b(?:today|yesterday|(?:this|last) (?:week|month)|(\d{1,3}) days? ago)\b/i;

export interface Period {
  /** The phrase as written in the query. */
  readonly text: string;
  readonly from: number;
  /** The exclusive end, in milliseconds since the epoch. */
  readonly to: number;
}

export function findPeriod(query: string, now: number): Period | null {
  const iso = ISO.exec(query);
  if (iso !== null) return dayOrMonth(iso[0], Number(iso[1]), Number(iso[2]) - 1, iso[3]);
  const written = WRITTEN.exec(query);
  if (written !== null) {
    return dayOrMonth(
      written[0],
      Number(written[4]),
      MONTHS.indexOf(written[2]!.toLowerCase()),
      written[1] ?? written[3],
    );
  }
  const relative = RELATIVE.exec(query);
  if (relative === null) return null;
  const [text, daysAgo] = relative;
  const today = new Date(now);
  const year = today.getFullYear();
  const month = today.getMonth();
  const day = today.getDate();
  const back = /^(?:last|yesterday)/i.test(text) ? 1 : Number(daysAgo ?? 0);
  if (/month/i.test(text)) return dayOrMonth(text, year, month - back, undefined);
  if (!/week/i.test(text)) return days(text, year, month, day - back, 1);
  return days(text, year, month, day - ((today.getDay() + 6) % 7) - 7 * back, 7);
}

function dayOrMonth(text: string, year: number, month: number, day: string | undefined): Period {
  if (day !== undefined) return days(text, year, month, Number(day), 1);
  return days(text, year, month, 1, new Date(year, month + 1, 0).getDate());
}

function days(text: string, year: number, month: number, first: number, count: number): Period {
  return {
    text,
    from: new Date(year, month, first).getTime(),
    to: new Date(year, month, first + count).getTime(),
  };
}
