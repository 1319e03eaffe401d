/**
 * The directory, which maps each agent to its current host, in a coordination store. An agent's
 * placement is one key, and its epoch is the key's revision, which increases with each move.
 * Nothing is cached here: senders keep their own routes, and update them when a host answers
 * `moved`.
 */
import { assert } from '../kernel/index.ts';
import type { Directory, Placement, Register, Registered } from '../ports/index.ts';

const PREFIX = 'agent/';

export function registerDirectory(register: Register): Directory {
  return {
    find(agent, done) {
      register.read(placementKey(agent), (error, entry) => done(error, toPlacement(agent, entry)));
    },
    follow(agent, since, onPlaced) {
      const wanted = placementKey(agent);
      const end = register.watch(wanted, ({ key, value, revision }) => {
        if (key !== wanted || value === null || revision <= since) return;
        end();
        onPlaced({ agent, host: value, epoch: revision });
      });
      return end;
    },
    place(agent, epoch, host, done) {
      register.swap(placementKey(agent), epoch, host, (error, swapped) => {
        if (swapped === null) return done(error, null);
        if (swapped.ok) return done(null, { ok: true, epoch: swapped.revision });
        done(null, { ok: false, current: toPlacement(agent, swapped.current) });
      });
    },
  };
}

function placementKey(agent: string): string {
  assert(
    agent.startsWith('agent:'),
    `${agent} is not a valid agent name: expected agent:<realm>/<path>`,
  );
  return PREFIX + agent;
}

function toPlacement(agent: string, entry: Registered | null): Placement | null {
  return entry === null ? null : { agent, host: entry.value, epoch: entry.revision };
}
