/**
 * A sealed federation whose hosts die, lose messages and are cut off, while it gets new keys and
 * throws somebody out. At the end all members read the same, the relay nothing, and who was thrown
 * out nothing that its founder wrote later, whatever he gets hold of.
 */
import { memory } from '../../../src/core/contracts/index.ts';
import { seededRandom } from '../../../src/core/kernel/index.ts';
import { MemoryNet } from '../../fixtures/memory-net.ts';

const AGENTS = ['ann', 'ben', 'cid', 'buoy'] as const;
const RELAY = 3;
const LEAVES = 2;

/** Defects put in on purpose, each with words that have to be said about it. */
export const PLANTED = {
  'the relay is let in as a member': 'the relay reads',
  'nobody tells the founder who is out': 'after he was thrown out',
} as const;

/** What is wrong at the end; null where nothing is. */
export function sealedWorld(
  seed: string,
  planted: keyof typeof PLANTED | null = null,
): string | null {
  const random = seededRandom(seed);
  const net = new MemoryNet(AGENTS.length, { syncEvery: 3000 }, seed);
  const members = AGENTS.slice(1).map((agent) => {
    const role =
      agent === 'buoy' && planted !== 'the relay is let in as a member' ? 'relay' : 'member';
    return { agent: `agent:test/${agent}`, role, trust: 1000 } as const;
  });
  const trust = { model: 'uniform', trust: 1000 } as const;
  const sealed = random.chance(0.5) ? 'all' : 'later';
  const { id = '' } = net.hosts[0]!.say('ann', memory.FederateIntent, {
    name: 'reef',
    members,
    trust,
    sealed,
  }) as {
    id?: string;
  };
  net.run(100);
  for (const [n, agent] of AGENTS.entries()) {
    if (n > 0) {
      net.hosts[n]!.say(agent, memory.JoinIntent, {
        federation: id,
        role: 'member',
        via: net.hosts[0]!.address,
      });
    }
  }
  net.run(10_000);
  net.faults = {
    loss: random.below(30) / 100,
    doubled: random.below(20) / 100,
    delayMsMax: 1 + random.below(300),
  };
  const scope = `collective/${id}`;
  const written = new Map<string, { readonly text: string; readonly later: boolean }>();
  let revoked = false;
  for (let step = 0; step < 50; step++) {
    const n = random.below(3);
    const what = random.below(20);
    if (what < 9) {
      const text = `word-${seed}-${step}.`;
      const answer = net.hosts[n]!.say(AGENTS[n]!, memory.LearnIntent, { text, scope });
      if (answer.ok) written.set(answer.id!, { text, later: revoked && n === 0 });
    } else if (what < 11) {
      net.hosts[0]!.say('ann', memory.GovernIntent, { federation: id, change: { rekey: true } });
    } else if (what === 11 && !revoked && step > 15) {
      const told = planted !== 'nobody tells the founder who is out';
      revoked =
        !told ||
        net.hosts[0]!.say('ann', memory.GovernIntent, {
          federation: id,
          change: { revoke: 'agent:test/cid' },
        }).ok;
    } else if (what < 14) {
      const [a, b] = [random.below(4), random.below(4)];
      if (a !== b) net.cut.add(`${a}-${b}`);
    } else if (what === 14) {
      net.cut.clear();
    } else if (what === 15) {
      net.restart(random.below(4));
    } else {
      net.run(random.below(3000));
    }
  }
  net.cut.clear();
  net.faults = { loss: 0, doubled: 0, delayMsMax: 3 };
  net.run(60_000);
  const texts = (n: number): string =>
    net.hosts[n]!.engrams()
      .filter((each) => each.scope === scope)
      .map(({ text }) => text)
      .toSorted()
      .join('\n');
  if (texts(0) !== texts(1)) {
    return `ann and ben read different things: ${apart(texts(0), texts(1))}`;
  }
  if (!revoked && texts(0) !== texts(LEAVES)) {
    return `ann and cid read different things: ${apart(texts(0), texts(LEAVES))}`;
  }
  for (const [key, { text }] of written) {
    const counts = !revoked || net.hosts[0]!.engram(key) !== null;
    if (counts && !texts(0).includes(text)) return `${text} was acknowledged and is lost`;
  }
  for (const host of net.hosts) {
    const [trouble] = host.room.query({ ask: 'troubles' });
    if (trouble !== undefined) return `${trouble.who} is accused: ${trouble.what}`;
  }
  if (texts(RELAY) !== '') return `the relay reads ${texts(RELAY)}`;
  const bytes = JSON.stringify([...net.hosts[RELAY]!.records]).replaceAll(
    /[A-Za-z0-9+/]{16,}/g,
    (each) => `${each} ${Buffer.from(each, 'base64').toString('latin1')}`,
  );
  if (bytes.includes('word-')) return 'the relay holds words';
  // Who was thrown out gets all that the relay has.
  for (const [key, record] of net.hosts[RELAY]!.records) {
    if (key.startsWith('log/')) net.hosts[LEAVES]!.records.set(key, record);
  }
  net.restart(LEAVES);
  for (const [key, { text, later }] of written) {
    if (later && net.hosts[LEAVES]!.engram(key) !== null) {
      return `cid reads ${text}, which was written after he was thrown out`;
    }
  }
  return null;
}

function apart(a: string, b: string): string {
  const [left, right] = [a.split('\n'), b.split('\n')];
  return `only ann ${left.filter((each) => !right.includes(each)).join(' ')}; only the other ${right.filter((each) => !left.includes(each)).join(' ')}`;
}
