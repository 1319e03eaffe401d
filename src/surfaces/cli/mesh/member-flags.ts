/** Reads the flags of `skein mesh members`, `act` and `gather`. */
import type { ActOptions } from '../../../features/fleet/index.ts';
import type { GatherOptions } from '../../../platform/gather-types.ts';
import type { Pair, TargetTime } from '../../shared/flag-types.ts';
import type { Parsed } from '../../shared/flags.ts';
import type { CascadeOptions } from '../../../features/fleet/engine/definition/mesh-types.ts';

export function actOptions(flags: Parsed, now: number): ActOptions & CascadeOptions {
  return callOptions(flags, {
    at: flags.value<TargetTime>('at')?.(now),
    conflictMax: flags.value('conflict-max'),
    transitMax: flags.value('transit-max'),
    windowMs: flags.number('window'),
    marginMs: flags.number('margin'),
    weight: flags.number('weight'),
    requireAll: flags.on('require-all') || null,
    keep: flags.on('no-keep') ? false : flags.on('keep') || null,
    outcomes: flags.value('outcomes'),
    strategy: flags.text('strategy'),
    idempotencyKey: flags.text('key'),
  });
}

export function gatherOptions(flags: Parsed): GatherOptions {
  const field = flags.text('agree-on');
  const agreeOn = (answer: unknown): unknown =>
    field === '.' ? answer : new Map(Object.entries(answer ?? {})).get(field!);
  return callOptions(flags, {
    agreeOn: field === null ? null : agreeOn,
    hedge: flags.on('hedge') || null,
  });
}

/**
 * Returns the selector for a member, agent, cluster, sector or class, and undefined for the whole
 * mesh.
 */
export function parseTarget(target: string): string[] | undefined {
  if (target === 'all' || target === 'mesh') return undefined;
  const [, name] = /^class\/(.+)$/i.exec(target) ?? [];
  if (name === undefined) return [target.replace(/^agent\//, '')];
  return [`class/${name.length === 1 ? name.toUpperCase() : name.toLowerCase()}`];
}

/**
 * Adds the options that `act` and `gather` share, and omits every option whose flag is not given.
 */
// oxlint-disable-next-line typescript/no-unnecessary-type-parameters -- the command table has validated the values
function callOptions<T>(flags: Parsed, own: Readonly<Record<string, unknown>>): T {
  const labels = flags.values<Pair>('label');
  const members = flags.all('member');
  const options = {
    priority: flags.number('priority'),
    timeoutMs: flags.number('timeout'),
    quorum: flags.value('quorum'),
    ...own,
    labels: labels.length === 0 ? null : Object.fromEntries(labels),
    members: members.length === 0 ? null : members,
  };
  return Object.fromEntries(
    Object.entries(options).filter(([, value]) => value !== null && value !== undefined),
  ) as T;
}
