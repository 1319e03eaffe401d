/** Bugs that are only ever here: what is wrong, which checker sees it, and the first seed of a storm that shows it. */
import type { MeshFaultHooks } from '../../../src/compat/mesh/simulation/world.ts';
import { mesh } from '../../../src/core/contracts/index.ts';
import type { Draft, Effects, Actor } from '../../../src/core/ports/index.ts';

export const PLANTED: readonly (readonly [bug: string, checker: string, seed: number, plant: MeshFaultHooks])[] = [
  [
    'hosts that report the target time instead of their commit time',
    'honest',
    5,
    {
      agents: (room) =>
        wrapActor(
          room,
          alterMessages<mesh.Committed>(mesh.CommittedEvent.type, (data) => ({ off_us: data.off_us.map(() => 0) })),
        ),
    },
  ],
  [
    'a coordinator that acknowledges but ignores a new target time',
    'honest',
    1,
    {
      room: (room) =>
        wrapActor(
          room,
          alterMessages<mesh.Tally>(mesh.TallyEvent.type, () => ({ epoch: 1_000 })),
          mesh.TurnIntent.type,
        ),
    },
  ],
  [
    'agents that act twice at T',
    'once',
    0,
    {
      crew: (crew) => ({
        ...crew,
        committed: (...how) => {
          crew.committed?.(...how);
          crew.committed?.(...how);
        },
      }),
    },
  ],
  ['a conflict log that is not persisted', 'log', 9, { room: (room) => wrapActor(room, forgetting('conflict')) }],
  ['an orchestrator that does not persist its operations', 'answered', 2, { room: (room) => wrapActor(room, forgetting('run')) }],
];

/** The same room with other effects, and deaf to one kind of message. */
export function wrapActor(room: Actor, change: (out: Effects) => Effects, deafTo = ''): Actor {
  return {
    name: room.name,
    recordVersion: room.recordVersion,
    contracts: room.contracts,
    load: (records, now, out) => room.load(records, now, out),
    handle: (input, context, out) => {
      if (input.kind !== 'message' || input.envelope.type !== deafTo) room.handle(input, context, change(out));
    },
    query: (question) => room.query(question),
  };
}

export function alterMessages<T>(type: string, change: (data: T) => Partial<T>): (out: Effects) => Effects {
  return (out) => ({
    ...out,
    send: <D>(draft: Draft<D>) =>
      out.send(
        draft.contract.type === type ? { ...draft, data: { ...draft.data, ...change(draft.data as unknown as T) } } : draft,
      ),
  });
}

function forgetting(forgotten: string): (out: Effects) => Effects {
  return (out) => ({ ...out, put: (table, key, value) => (table === forgotten ? undefined : out.put(table, key, value)) });
}
