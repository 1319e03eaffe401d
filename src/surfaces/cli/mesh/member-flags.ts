/** Reads the flags of `skein mesh members`, `act` and `gather`. */
import type { ActOptions } from '../../../features/fleet/index.ts';
import type { GatherOptions } from '../../../platform/gather-types.ts';
import type { Outcome } from '../../../platform/index.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import { MEMBER_COMMAND_FLAGS, MESH_FLAGS } from '../help/mesh-flags.ts';
import { durationOf, instantOf } from './instant.ts';
import type { CascadeOptions } from '../../../features/flow/mesh-types.ts';

/** The first flag that `skein mesh <action>` would ignore, as a usage error. */
export function checkFlags(action: string, flags: Parsed): Outcome<null> {
  const own = MEMBER_COMMAND_FLAGS.get(action);
  // Commands of a numbered mesh have always accepted each other's flags.
  const others = own === undefined ? [...MEMBER_COMMAND_FLAGS.values()].flat() : Object.keys(MESH_FLAGS);
  const allowed = own ?? ['yes', ...(['status', 'freeze', 'thaw'].includes(action) ? MEMBER_COMMAND_FLAGS.get('members')! : [])];
  const stray = others.find((name) => !allowed.includes(name) && isGiven(flags, name));
  return stray === undefined ? { ok: true, value: null } : usage(`--${stray} does not apply to this command`, 'skein help mesh');
}

function isGiven(flags: Parsed, name: string): boolean {
  return flags.text(name) !== null || flags.on(name) || flags.all(name).length > 0;
}

/** `95%` and `0.95` are shares, and a whole number is a count. Null if it is neither. */
export function quorumOf(text: string): number | { readonly count: number } | null {
  if (/^[1-9]\d{0,8}$/.test(text)) return { count: Number(text) };
  // Dividing by 100 would give 0.07000000000000001 for 7 %, which rounds up to one member more.
  const share = /^\d+(\.\d+)?%$/.test(text) ? Number(`${text.slice(0, -1)}e-2`) : /^\d*\.\d+$/.test(text) ? Number(text) : 0;
  return share > 0 && share <= 1 ? share : null;
}

export const QUORUM_WANTED = 'a share such as 95% or 0.95, or a whole number';

/** By option: its flag, how to read the flag's text, and what to say if that gives null. */
type Readers = Readonly<Record<string, readonly [flag: string, read: (text: string) => unknown, wanted: string]>>;

const COMMON: Readers = {
  priority: ['priority', (text) => (/^[0-3]$/.test(text) ? Number(text) : null), '0, 1, 2 or 3'],
  timeoutMs: ['timeout', durationOf, 'a duration such as 500ms, 30s or 2m'],
};

export function actOptions(flags: Parsed, now: number): Outcome<ActOptions & CascadeOptions> {
  if (flags.text('strategy') !== null && flags.text('at') !== null)
    return usage('each phase of a cascade has its own target time: remove --at', 'skein help mesh');
  const share = (text: string): number | null => {
    const quorum = quorumOf(text);
    return typeof quorum === 'number' ? quorum : null;
  };
  return readOptions(flags, {
    ...COMMON,
    at: ['at', (text) => instantOf(text, now), 'a time such as 14:30, 14:30:05 or +30s'],
    quorum: ['quorum', share, 'a share such as 95%, 0.95 or 100%'],
    windowMs: ['window', (text) => durationOf(/^\d+$/.test(text) ? `${text}ms` : text), 'a duration such as 50ms'],
    marginMs: ['margin', durationOf, 'a duration such as 500ms'],
    outcomes: ['outcomes', (text) => (['all', 'exceptions'].includes(text) ? text : null), 'all or exceptions'],
    strategy: ['strategy', (text) => text.replace('_', '-'), ''],
    idempotencyKey: ['key', (text) => text, ''],
  });
}

export function gatherOptions(flags: Parsed): Outcome<GatherOptions> {
  const field = (name: string) => (answer: unknown) => new Map(Object.entries(answer ?? {})).get(name);
  const options = readOptions<GatherOptions>(flags, {
    ...COMMON,
    quorum: ['quorum', quorumOf, QUORUM_WANTED],
    agreeOn: ['agree-on', (name) => (name === '.' ? (answer: unknown) => answer : field(name)), ''],
  });
  return options.ok && flags.on('hedge') ? { ok: true, value: { ...options.value, hedge: true } } : options;
}

function readOptions<T>(flags: Parsed, readers: Readers): Outcome<T> {
  const options: Record<string, unknown> = {};
  for (const [option, [flag, read, wanted]] of Object.entries(readers)) {
    const text = flags.text(flag);
    if (text === null) continue;
    options[option] = read(text);
    if (options[option] === null) return usage(`invalid --${flag} "${text}": expected ${wanted}`, 'skein help mesh');
  }
  const labels = new Map<string, string>();
  for (const label of flags.all('label')) {
    const [, name, value] = /^([^=]+)=(.+)$/s.exec(label) ?? [];
    if (name === undefined || labels.has(name))
      return usage(`invalid --label "${label}": expected NAME=VALUE, once for each name`, 'skein help mesh');
    labels.set(name, value!);
  }
  if (labels.size > 0) options['labels'] = Object.fromEntries(labels);
  if (flags.all('member').length > 0) options['members'] = flags.all('member');
  return { ok: true, value: options as T };
}
