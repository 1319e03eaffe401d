/** Bugs that are only ever here: what is wrong, which checker sees it, and a seed that showed it when this was written: looked at first. */
import { fleet } from '../../../src/core/contracts/index.ts';
import type { Draft, Effects, Actor } from '../../../src/core/ports/index.ts';
import type { FleetPlant } from './world.ts';

export const PLANTED: readonly (readonly [bug: string, checker: string, near: number, plant: FleetPlant])[] = [
  ['a shard that accepts outcomes with stale fencing tokens', 'fence', 6, { room: withoutFence }],
  ['a standby that works without the lease of its role', 'one-active', 1, { unleased: true }],
  ['shards that act without a claim', 'one-at-a-time', 0, { unclaimed: true }],
  [
    'a shard that receives only every third message',
    'liveness',
    0,
    { room: (room, me) => (me.endsWith('1') ? hardOfHearing(room) : room) },
  ],
  ['a shard that starts helpers needlessly', 'liveness', 7, { room: (room, me) => (me.endsWith('2') ? spoiled(room) : room) }],
];

type Handle = Actor['handle'];

function around(room: Actor, handle: (next: Handle) => Handle): Actor {
  return {
    name: room.name,
    recordVersion: room.recordVersion,
    contracts: room.contracts,
    load: (records, now, out) => room.load(records, now, out),
    query: (question) => room.query(question),
    handle: handle((input, context, out) => room.handle(input, context, out)),
  };
}

function hardOfHearing(room: Actor): Actor {
  return around(room, (next) => (input, context, out) => {
    const isWord = input.kind === 'message' && input.envelope.type === fleet.StateDelta.type;
    if (!isWord || (input.envelope.data as fleet.Delta).version % 3 === 0) next(input, context, out);
  });
}

/** It starts a helper with every heartbeat, whether it has anything to do or not. */
function spoiled(room: Actor): Actor {
  const start = { name: 'helper-1', kind: 'replica', capabilities: ['self_healing'] } as const;
  return around(room, (next) => (input, context, out) => {
    next(input, context, out);
    if (input.kind !== 'timer' || input.key !== 'beat') return;
    const payload = { ...start, reason: 'it likes company' };
    out.perform('start/more', {
      name: fleet.START_ACTIVITY,
      kind: 'once',
      payload,
      fence: context.now,
      attempt: 1,
      deadline: null,
    });
  });
}

/** Every outcome comes under the last fence and from its holder, whoever sent it. */
function withoutFence(room: Actor): Actor {
  const last = new Map<string, fleet.Requested>();
  return around(room, (next) => (input, context, out) => {
    const watched: Effects = {
      ...out,
      send<T>(draft: Draft<T>) {
        if (draft.contract.type === fleet.RequestIntent.type) {
          const request = draft.data as fleet.Requested;
          last.set(request.request_id, request);
        }
        out.send(draft);
      },
    };
    const outcome = input.kind === 'message' && input.envelope.type === fleet.OutcomeEvent.type;
    const request = outcome ? last.get((input.envelope.data as fleet.WorkOutcome).request_id) : undefined;
    if (!outcome || request === undefined) return next(input, context, watched);
    const data = { ...(input.envelope.data as fleet.WorkOutcome), fence: request.fence };
    const source = `${request.recipient}/${fleet.FLEET_ACTOR}`;
    next({ kind: 'message', envelope: { ...input.envelope, data, source } }, context, watched);
  });
}
