/** One shard by itself: what it says to what it hears. */
import { expect, it } from 'vitest';
import { fleet } from '../../../core/contracts/index.ts';
import { seededRandom } from '../../../core/kernel/index.ts';
import type { Context, Draft, Effects, ActorInput, StoredRecord } from '../../../core/ports/index.ts';
import type { Contract, Envelope } from '../../../core/protocol/index.ts';
import { FleetActor, type FleetActorOptions } from './fleet-actor.ts';

const [ME, OTHER] = ['host:test/a', 'host:test/b'];
const nothing = (): void => {};

function shard(options: Partial<FleetActorOptions>, records: readonly StoredRecord[] = []) {
  const room = new FleetActor({ me: ME, name: 'a', kind: 'domain', scope: {}, capabilities: [], group: 'all', ...options });
  const sent: string[] = [];
  const send = ({ contract }: Draft): void => void sent.push(contract.type);
  const out = { send, put: nothing, timer: nothing, audit: nothing } as unknown as Effects;
  const handle = (input: ActorInput, now: number): void => room.handle(input, { now, random: seededRandom('a') } as Context, out);
  room.load(records, 0, out);
  handle({ kind: 'message', envelope: { type: fleet.ModeIntent.type, data: { mode: 'active' }, source: ME } as Envelope }, 0);
  sent.length = 0;
  return {
    room,
    sent,
    beat: (now: number): void => handle({ kind: 'timer', key: 'beat' }, now),
    hear: <T>({ type }: Contract<T>, data: T, source: string): void =>
      handle({ kind: 'message', envelope: { type, data, source } as Envelope }, 0),
  };
}

it.each([
  [{ kind: 'replica' }, false],
  [{ kind: 'swat' }, false],
  [{ kind: 'replica', origin: OTHER }, true],
] as const)('autoscaling stops an idle shard only if the fleet itself started it: %j', (options, ends) => {
  const { sent, beat, hear } = shard(options);
  hear(fleet.LeadIntent, { token: 1, leads: true }, ME);
  for (const now of [0, 500, 20_000]) beat(now);
  expect(sent.includes(fleet.SteerIntent.type)).toBe(ends);
});

it('a shard takes back a request that it handed off when its successor retires too', () => {
  const asked = { need_type: 'planner', input: '7', urgency: 'low', within_ms: 60_000 };
  const end = { status: 'failed', detail: 'this shard retired: b took over the request' };
  const value = { asked, at: 0, until: 60_000, rounds: 0, fence: 1, holder: null, tried: [], end };
  const { room, sent, hear } = shard({}, [{ table: fleet.NEED_TABLE, key: 'piece', version: 1, value }]);
  const handed = { sender: OTHER, task_id: 'piece', fence: 1 };
  hear(fleet.HandoffIntent, { ...handed, task: { need_type: 'planner' } }, OTHER); // who held it then gives it back late
  expect(room.query().open).toBe(0);
  hear(fleet.HandoffIntent, { ...handed, task: asked }, OTHER);
  expect(room.query().open).toBe(1);
  expect(sent).toEqual([fleet.NeedIntent.type]);
});
