/**
 * How long one input blocks the event loop of a host with 100,000 memories. Three hosts in an
 * encrypted federation learn, recall, sync, consolidate, compact, evict a replica, readmit it,
 * rotate keys and revoke a member, in virtual time with real signatures. The times are raw wall
 * times of a single round, including serialisation and garbage collection.
 */
import { setImmediate } from 'node:timers/promises';
import { memory } from '../src/core/contracts/index.ts';
import { canonicalJson, hex, type Random, seededRandom, utf8 } from '../src/core/kernel/index.ts';
import type { Contract, Crypto } from '../src/core/protocol/index.ts';
import { openCrypto } from '../src/runtime/embedded/index.ts';
import { DEFAULT_TRUST } from '../src/core/trust/index.ts';
import type { MemoryHost } from '../test/fixtures/memory-host.ts';
import { MemoryNet } from '../test/fixtures/memory-net.ts';
import { quantile } from '../tools/bench/figures.ts';
import type { Measurement } from '../tools/bench/measurement.ts';
import { makeRecord } from './memory/workload.ts';

const MEMORIES = 100_000;
const WARM_UP = 1000;
const DAY = 86_400_000;

/** Times every input of every host. */
class Stopwatch {
  readonly samples: number[] = [];

  constructor(net: MemoryNet) {
    for (const host of net.hosts) {
      const handle = host.room.handle.bind(host.room);
      host.room.handle = (input, ctx, out) => {
        // The fixture checks what is sent, which a host does not; what is put a host writes down at
        // once.
        const later: (() => void)[] = [];
        const put: typeof out.put = (table, key, value) => {
          if (value !== null) canonicalJson(value);
          later.push(() => out.put(table, key, value));
        };
        const send: typeof out.send = (draft) => void later.push(() => out.send(draft));
        const from = performance.now();
        handle(input, ctx, { ...out, put, send });
        this.samples.push(performance.now() - from);
        for (const each of later) each();
      };
    }
  }

  /** Reports progress and lets the event loop turn. */
  async next(phase: string): Promise<void> {
    await setImmediate();
    console.error(`${(performance.now() / 1000).toFixed(1).padStart(6)} s  ${phase}`);
  }
}

/**
 * What happens to three hosts in some weeks. The actor of each is watched, whatever the others do.
 */
async function runWorkload(
  crypto: Crypto,
  net: MemoryNet,
  watch: Stopwatch,
  memories: number,
): Promise<void> {
  const random = seededRandom('memory inputs');
  const [a, b] = net.hosts as [MemoryHost, MemoryHost, MemoryHost];
  const [ann, bob, cid] = ['ann', 'bob', 'cid'].map((name) => `agent:test/${name}`) as [
    string,
    string,
    string,
  ];
  const run = (ms: number): void => {
    net.run(ms);
    net.wire.length = 0; // what a test looks at
    for (const host of net.hosts) host.audits.length = 0;
  };
  const sendAsAgent = <T>(
    host: MemoryHost,
    agent: string,
    contract: Contract<T>,
    data: T,
  ): string => {
    const answer = host.say(agent, contract, data);
    if (!answer.ok) throw new Error(`${contract.type}: ${answer.message}`);
    if (random.below(64) === 0) run(1);
    return answer.id ?? '';
  };
  const federate = (name: string, agents: readonly string[]): string => {
    const members = agents.map((agent) => ({ agent, role: 'member', trust: 1000 }) as const);
    return sendAsAgent(a, ann, memory.FederateIntent, {
      name,
      members,
      trust: DEFAULT_TRUST,
      sealed: 'all',
    });
  };

  await watch.next('a federation of 200 hosts');
  const crowd = Array.from({ length: 200 }, (_, i) => `agent:test/m${i}`);
  const large = federate('large', crowd);
  for (const [i, agent] of crowd.entries()) {
    const key = i.toString(16).padStart(64, 'a');
    const box = hex(crypto.agreementKeyPair(crypto.hash(utf8(agent))).publicKey);
    const admit = {
      agent,
      host: `host:test/m${i}`,
      key,
      box,
      role: 'member',
      trust: 500,
      region: null,
    } as const;
    sendAsAgent(a, ann, memory.GovernIntent, { federation: large, change: { admit } });
    run(10);
  }
  sendAsAgent(a, ann, memory.GovernIntent, { federation: large, change: { revoke: crowd[7]! } });
  run(DAY);

  await watch.next('learning');
  const federation = federate('fleet', [bob, cid]);
  const scope = `collective/${federation}`;
  sendAsAgent(b, bob, memory.JoinIntent, { federation, role: 'member', via: a.address });
  run(1000);
  net.cut.add('0-1');
  const ids: string[] = [];
  while (ids.length < memories) {
    ids.push(
      sendAsAgent(a, ann, memory.LearnIntent, { scope, ...randomLearnRequest(random, ids) }),
    );
  }
  await watch.next('first sync');
  net.cut.clear();
  run(DAY / 4);
  if (b.records.size < memories) throw new Error(`only ${b.records.size} records came`);

  await watch.next('recall and evidence');
  for (let i = 0; i < memories / 10; i++) {
    sendAsAgent(b, bob, memory.VerifyIntent, {
      id: ids[i]!,
      holds: i % 7 > 0,
      check: 'read again',
    });
    if (i % 100 > 0) continue;
    sendAsAgent(b, bob, memory.RecallIntent, { text: 'what is known' });
    sendAsAgent(b, bob, memory.ContextIntent, { text: 'what is known', tokens: 4000 });
    const said = {
      scope,
      type: 'semantic',
      text: 'what is known',
      author: ann,
      status: 'observed',
      contested: false,
    } as const;
    const found = ids
      .slice(i, i + 100)
      .map((id) => ({ ...said, id, confidence: 500, at: a.now, why: 'it has the words' }));
    if (!memory.RecalledEvent.check({ found, gaps: [] })) {
      throw new Error('the actor takes this for no answer');
    }
    for (const key of b.performed.keys()) {
      b.finish(key, { status: 'done', value: { found, gaps: [] } });
    }
  }
  run(DAY / 4);

  await watch.next('edits on both');
  net.cut.add('0-1');
  const anyOf = (): string => ids[random.below(ids.length - 100)]!;
  for (let i = 0; i < memories / 100; i++) {
    sendAsAgent(a, ann, memory.ReviseIntent, { id: anyOf(), text: makeRecord(random).text });
    sendAsAgent(b, bob, memory.ReviseIntent, { id: anyOf(), text: makeRecord(random).text });
    const answers = {
      scope,
      text: `seen ${i}`,
      subject: 'the build',
      relation: 'is',
      object: `${i}`,
    };
    sendAsAgent(i % 2 === 0 ? a : b, i % 2 === 0 ? ann : bob, memory.LearnIntent, answers);
  }
  for (const id of ids.slice(-50)) sendAsAgent(a, ann, memory.RetractIntent, { id });
  for (const id of ids.slice(-100, -50)) sendAsAgent(a, ann, memory.EraseIntent, { id });
  for (let i = 0; i < 10; i++) {
    sendAsAgent(a, ann, memory.LearnIntent, {
      scope,
      text: `sum ${i}`,
      sources: ids.slice(i * 64, i * 64 + 64),
    });
  }
  net.cut.clear();
  run(DAY / 4);

  await watch.next('consolidation');
  sendAsAgent(a, ann, memory.ConsolidateIntent, { scope });
  run(DAY / 4);
  await watch.next('a newcomer, and a new key');
  sendAsAgent(net.hosts[2]!, cid, memory.JoinIntent, {
    federation,
    role: 'member',
    via: a.address,
  });
  run(DAY / 4);
  sendAsAgent(a, ann, memory.GovernIntent, { federation, change: { rekey: true } });
  run(DAY / 4);

  await watch.next('cutting, and eviction of who is away');
  net.cut.add('0-2').add('1-2');
  for (let day = 0; day < 12; day++) {
    sendAsAgent(a, ann, memory.LearnIntent, { scope, ...randomLearnRequest(random, ids) });
    run(DAY);
  }
  await watch.next('who was away is back');
  net.cut.clear();
  run(DAY);
  await watch.next('one is thrown out');
  sendAsAgent(a, ann, memory.GovernIntent, { federation, change: { revoke: bob } });
  run(DAY / 4);
  await watch.next('done');
}

/**
 * Of ten memories one answers a question that has one answer, one follows from another, and one
 * says what was said before.
 */
function randomLearnRequest(random: Random, ids: readonly string[]): memory.LearnRequest {
  const { text, subject, relation, object, tags } = makeRecord(random);
  const what = random.below(10);
  const known = ids.length > 0 ? ids[random.below(ids.length)]! : null;
  return {
    text: what === 0 ? `it is as it was ${random.below(1000)}` : text,
    tags: [...new Set(tags)],
    ...(what === 0 ? {} : { subject, relation: what === 1 ? 'is' : relation, object }),
    ...(what === 2 && known !== null ? { sources: [known] } : {}),
  };
}

export default async function memoryInputs(): Promise<readonly Measurement[]> {
  const { crypto } = await openCrypto();
  const round = async (memories: number): Promise<readonly number[]> => {
    const net = new MemoryNet(
      3,
      { syncEvery: DAY / 8, retention: DAY, evictAfter: 3 * DAY },
      'inputs',
      crypto,
    );
    const watch = new Stopwatch(net);
    await runWorkload(crypto, net, watch, memories);
    return watch.samples;
  };
  await round(WARM_UP);
  const samples = await round(MEMORIES);
  return [
    {
      name: `Duration of one input, of ${samples.length.toLocaleString('en-US')}`,
      unit: 'ms',
      samples,
    },
    { name: '99.9th percentile of those', unit: 'ms', samples: [quantile(samples, 0.999)] },
  ];
}
