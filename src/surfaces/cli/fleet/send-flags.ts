/** Reads the flags of `skein send` that are options of the message. */
import { messageOf } from '../../../core/kernel/index.ts';
import { acceptSendOptions, type SendOptions } from '../../../features/flow/send-options.ts';
import { failure } from '../../../platform/problem.ts';
import type { Parsed } from '../../shared/flags.ts';

const UNIT_MS: Readonly<Record<string, number>> = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000 };

export function sendOptions(flags: Parsed): SendOptions {
  const read = <T>(name: string, parse: (text: string) => T): T | undefined => {
    const text = flags.text(name);
    return text === null ? undefined : parse(text);
  };
  for (const [one, other] of [
    ['id', 'key'],
    ['delay', 'at'],
  ] as const)
    if (flags.text(one) !== null && flags.text(other) !== null) refuse(`pass either --${one} or --${other}`);
  const pairs = flags.all('attribute').map(parseAttribute);
  const repeated = pairs.find(([name], i) => pairs.findIndex(([other]) => other === name) < i);
  if (repeated !== undefined) refuse(`the attribute ${repeated[0]} is given twice`);
  const options = {
    id: read('id', String),
    key: read('key', String),
    attributes: pairs.length === 0 ? undefined : Object.fromEntries(pairs),
    delayMs: read('delay', parseDelay),
    at: read('at', parseDate),
    priority: read('priority', (text) =>
      /^-?\d+$/.test(text) ? Number(text) : refuse(`--priority needs an integer, not "${text}"`),
    ),
  };
  try {
    acceptSendOptions(options, false);
  } catch (error) {
    refuse(messageOf(error));
  }
  return options;
}

function parseAttribute(text: string): readonly [string, string | number | boolean] {
  const [, name, value = ''] = /^([^=]+)=(.*)$/s.exec(text) ?? [];
  if (name === undefined) return refuse(`--attribute needs NAME=VALUE, not "${text}"`);
  if (value === 'true' || value === 'false') return [name, value === 'true'];
  // Only if no digit is lost: 007 and a 20-digit order number stay text.
  if (Number.isFinite(Number(value)) && String(Number(value)) === value) return [name, Number(value)];
  try {
    return [name, value.startsWith('"') ? (JSON.parse(value) as string) : value];
  } catch {
    return [name, value];
  }
}

function parseDelay(text: string): number {
  const [, amount, unit] = /^(\d+(?:\.\d+)?)(ms|s|m|h|d)$/.exec(text) ?? [];
  if (unit === undefined) return refuse(`--delay needs a time such as 500ms, 30s, 5m, 2h or 7d, not "${text}"`);
  return Math.ceil(Number(amount) * UNIT_MS[unit]!);
}

function parseDate(text: string): number {
  const day = /^(\d{4}-\d\d-\d\d)T\d\d:\d\d(?::\d\d(?:\.\d+)?)?(?:Z|[+-]\d\d:\d\d)$/.exec(text)?.[1];
  const time = Date.parse(text);
  // `Date` would take 30 February for a day in March.
  if (day !== undefined && !Number.isNaN(time) && new Date(day).toJSON().startsWith(day)) return time;
  return refuse(`--at needs an ISO 8601 time with a zone, such as 2030-01-31T09:00Z, not "${text}"`);
}

function refuse(what: string): never {
  throw failure('usage', what, 'skein help send');
}
