/**
 * Hosts whose agents learn, revise, contradict, retract and keep things to themselves, while
 * messages are lost, doubled and late, lines are cut and hosts die. At the end everything heals,
 * and what must hold is looked at from outside.
 */
import { memory } from '../../../src/core/contracts/index.ts';
import { seededRandom } from '../../../src/core/kernel/index.ts';
import type { MemoryConfig } from '../../../src/features/memory/core/index.ts';
import { MemoryNet } from '../../fixtures/memory-net.ts';

/** Defects put in on purpose, each with the property that has to notice. */
export const PLANTED = {
  'a host loses a record of its log when it dies': 'lost',
  'experiences go to all instances by default': 'leaked',
  'hosts choose between answers by rules that differ': 'diverged',
} as const;
export type Planted = keyof typeof PLANTED;

export interface Violation {
  readonly property: 'lost' | 'leaked' | 'diverged' | 'restart' | 'accused';
  readonly detail: string;
}

export interface WorldFigures {
  readonly learned: number;
  readonly conflicts: number;
  readonly restarts: number;
}

const AGENTS = ['ann', 'bob'];

export function memoryWorld(
  seed: string,
  planted: Planted | null = null,
): { readonly violation: Violation | null } & WorldFigures {
  const random = seededRandom(seed);
  const count = 2 + random.below(3);
  const config = (n: number): Partial<MemoryConfig> => ({
    syncEvery: 5000,
    ...(planted === 'hosts choose between answers by rules that differ' && n === 0
      ? {
          conflicts: {
            value: 'merge',
            belief: 'merge',
            episodic: 'newest',
            skill: 'newest',
          } as const,
        }
      : {}),
    ...(planted === 'experiences go to all instances by default'
      ? {
          defaultScopes: {
            instant: 'instance',
            episodic: 'agent',
            semantic: 'agent',
            procedural: 'agent',
          } as const,
        }
      : {}),
  });
  const net = new MemoryNet(count, config, seed);
  const replicas = net.hosts.map((_, n) => net.replica(n));
  for (const host of net.hosts) {
    for (const agent of AGENTS) {
      host.say(host.address, memory.ReplicateIntent, { scope: `agent/${agent}`, replicas });
    }
  }
  net.faults = {
    loss: random.below(30) / 100,
    doubled: random.below(20) / 100,
    delayMsMax: 1 + random.below(400),
  };
  const alive = new Map<string, string>();
  const secrets: string[] = [];
  let [learned, restarts] = [0, 0];
  for (let step = 0; step < 60; step++) {
    const n = random.below(count);
    const host = net.hosts[n]!;
    const agent = AGENTS[random.below(AGENTS.length)]!;
    const known = host
      .engrams()
      .filter(({ scope, archived }) => scope === `agent/${agent}` && !archived);
    const one = known[random.below(known.length + 1)];
    const what = random.below(20);
    if (what < 6 || one === undefined) {
      const sources = one !== undefined && random.chance(0.4) ? [one.id] : [];
      const fact = random.chance(0.3)
        ? { subject: `s${random.below(3)}`, relation: 'is', object: `o${random.below(3)}` }
        : {};
      const answer = host.say(agent, memory.LearnIntent, {
        text: `text ${step}`,
        confidence: random.below(1001),
        sources,
        ...fact,
      });
      if (answer.ok) {
        alive.set(answer.id!, agent);
        learned += 1;
      }
    } else if (what < 10) {
      host.say(agent, memory.ReviseIntent, {
        id: one.id,
        text: `text ${step}`,
        confidence: random.below(1001),
      });
    } else if (what === 10) {
      if (host.say(agent, memory.RetractIntent, { id: one.id }).ok) alive.delete(one.id);
    } else if (what < 14) {
      const text = `secret-${seed}-${step}.`; // none is the beginning of another one
      secrets.push(text);
      host.say(agent, memory.ExperienceIntent, { text, events: [{ id: 'e', at: net.now, text }] });
    } else if (what === 14) {
      const [a, b] = [random.below(count), random.below(count)];
      if (a !== b) net.cut.add(`${a}-${b}`);
    } else if (what === 15) {
      net.cut.clear();
    } else if (what === 16) {
      if (planted === 'a host loses a record of its log when it dies') {
        const key = [...host.records.keys()].findLast((each) => each.startsWith('log/'));
        if (key !== undefined) host.records.delete(key);
      }
      const before = JSON.stringify(host.engrams().map(({ id }) => host.engram(id)));
      net.restart(n);
      restarts += 1;
      const after = JSON.stringify(host.engrams().map(({ id }) => host.engram(id)));
      if (planted === null && before !== after) {
        return {
          ...figures(),
          violation: { property: 'restart', detail: `host ${n} at step ${step}` },
        };
      }
    } else {
      net.run(random.below(4000));
    }
  }
  net.cut.clear();
  net.faults = { loss: 0, doubled: 0, delayMsMax: 3 };
  net.run(40_000);
  return { ...figures(), violation: violation() };

  function figures(): WorldFigures {
    return {
      learned,
      conflicts: net.hosts.reduce(
        (sum, host) => sum + (host.measured.get('skein_memory_conflicts_total') ?? 0),
        0,
      ),
      restarts,
    };
  }

  function violation(): Violation | null {
    for (const [n, host] of net.hosts.entries()) {
      for (const id of alive.keys()) {
        if (host.engram(id) === null) {
          return { property: 'lost', detail: `${id} is not on host ${n}` };
        }
      }
    }
    for (const host of net.hosts) {
      const [trouble] = host.room.query({ ask: 'troubles' });
      if (trouble !== undefined) {
        return { property: 'accused', detail: `${trouble.who} ${trouble.what}` };
      }
    }
    const shared = net.hosts.map((host) =>
      JSON.stringify([
        host
          .engrams()
          .filter(({ scope }) => scope.startsWith('agent/'))
          .toSorted((a, b) => (a.id < b.id ? -1 : 1)),
        host.conflicts().map(({ id }) => id),
      ]),
    );
    const other = shared.findIndex((each) => each !== shared[0]);
    if (other !== -1) {
      return { property: 'diverged', detail: `host ${other} shows something else than host 0` };
    }
    for (const text of secrets) {
      if (
        net.wire.some(
          (each) => each.text.includes(text) || Buffer.from(each.text, 'utf8').includes(text),
        )
      ) {
        return leaked(text);
      }
      const holders = net.hosts.filter((host) => JSON.stringify([...host.records]).includes(text));
      if (holders.length > 1) return leaked(text);
    }
    for (const { bytes } of sent()) {
      for (const text of secrets) if (bytes.includes(text)) return leaked(text);
    }
    return null;
  }

  /** What the sessions said, out of its base 64. */
  function* sent(): Iterable<{ readonly bytes: Buffer }> {
    for (const { text } of net.wire) {
      const { bytes } = JSON.parse(text) as { readonly bytes?: string };
      if (bytes !== undefined) yield { bytes: Buffer.from(bytes, 'base64') };
    }
  }

  function leaked(text: string): Violation {
    return { property: 'leaked', detail: `${text} left its host` };
  }
}
