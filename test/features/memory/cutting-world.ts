/**
 * One agent on a few hosts that revise the same memories for days, cut their logs, restart at any
 * moment and now and then lose a disk.
 */
import { memory } from '../../../src/core/contracts/index.ts';
import { canonicalJson, seededRandom } from '../../../src/core/kernel/index.ts';
import { MemoryNet } from '../../fixtures/memory-net.ts';

const SCOPE = 'agent/ann';
const STEPS = 120;

export interface CuttingRun {
  /** What is not as it should be; null when all is well. */
  readonly wrong: string | null;
  /** Operations that went, on all hosts. */
  readonly cut: number;
}

/** `forgets`: what cut logs left is taken off the disks at the end. */
export function cuttingWorld(seed: string, forgets = false): CuttingRun {
  const random = seededRandom(seed);
  const net = new MemoryNet(2 + random.below(2), { retention: -86_400_000, syncEvery: 2000 }, seed);
  const { hosts } = net;
  const replicas = hosts.map((_, n) => net.replica(n));
  const join = (n: number): void =>
    void hosts[n]!.say(hosts[n]!.address, memory.ReplicateIntent, { scope: SCOPE, replicas });
  const wellFor = (ms: number): void => {
    const { faults } = net;
    net.cut.clear();
    net.faults = { loss: 0, doubled: 0, delayMsMax: 3 };
    net.run(ms);
    net.faults = faults;
  };
  for (const n of hosts.keys()) join(n);
  net.faults = {
    loss: random.below(20) / 100,
    doubled: random.below(10) / 100,
    delayMsMax: 1 + random.below(40),
  };

  /** What was said last of each memory; null where it was taken back. */
  const said = new Map<string, string | null>();
  const write = (n: number, text: string): void => {
    const host = hosts[n]!;
    const known = host.engrams().filter(({ scope, archived }) => scope === SCOPE && !archived);
    const id = known[random.below(Math.min(known.length, 40) + 1)]?.id;
    if (id === undefined || random.chance(0.03)) {
      const learned = host.say('ann', memory.LearnIntent, { text });
      if (learned.ok) said.set(learned.id!, text);
    } else if (random.chance(0.015)) {
      const gone = host.say('ann', random.chance(0.6) ? memory.RetractIntent : memory.EraseIntent, {
        id,
      });
      if (gone.ok) said.set(id, null);
    } else if (host.say('ann', memory.ReviseIntent, { id, text }).ok && said.get(id) !== null) {
      said.set(id, text);
    }
  };
  for (let step = 0; step < STEPS; step++) {
    const n = random.below(hosts.length);
    const what = random.below(24);
    if (what < 14) {
      for (let i = random.below(60); i >= 0; i--) {
        write(n, `text ${step}/${i}`);
        net.run(2);
      }
    } else if (what === 14) {
      net.cut.add(`${n}-${(n + 1) % hosts.length}`);
    } else if (what === 15) {
      net.cut.clear();
    } else if (what < 19) {
      net.restart(n);
    } else if (what === 19 && step > STEPS / 2) {
      // What only one disk had would be lost with it; who asks in vain for what others cut asks
      // again after 30 s.
      wellFor(70_000);
      hosts[n]!.records.clear();
      net.restart(n);
      join(n);
      net.run(random.below(3000));
    } else {
      net.run(random.below(3000));
    }
  }
  wellFor(120_000);

  const shown = (n: number): string =>
    canonicalJson(
      Object.fromEntries(
        hosts[n]!.engrams().flatMap((each) => (each.scope === SCOPE ? [[each.id, each]] : [])),
      ),
    );
  const cut = hosts.reduce(
    (sum, { measured }) => sum + (measured.get('skein_memory_cut_operations_total') ?? 0),
    0,
  );
  const wrong = (): string | null => {
    const before = shown(0);
    for (const n of hosts.keys()) {
      if (shown(n) !== before) return `host ${n} shows something else than host 0`;
    }
    for (const [id, text] of said) {
      const now = hosts[0]!.engram(id)?.text ?? null;
      if (now !== text) return `${id} is ${now}, and ${text} was said last`;
    }
    for (const [n, host] of hosts.entries()) {
      if (forgets) {
        for (const key of host.records.keys()) if (key.includes('/cut.')) host.records.delete(key);
      }
      net.restart(n);
      for (const each of host.engrams()) {
        if (canonicalJson(host.engram(each.id)) !== canonicalJson(each)) {
          return `${each.id} is not what host ${n} stored of it`;
        }
      }
      if (shown(n) !== before) return `host ${n} shows something else after a restart`;
      if (host.measured.has('skein_memory_damaged_records_total')) {
        return `host ${n} could not read what it wrote`;
      }
    }
    return null;
  };
  return { wrong: wrong(), cut };
}
