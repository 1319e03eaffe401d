import { expect, it } from 'vitest';
import { MemoryNet } from '../../../../../test/fixtures/memory-net.ts';
import { memory } from '../../../../core/contracts/index.ts';

const DAY = 86_400_000;
const text = 'customer Zorblaxian pays late';
const idOf = (answer: unknown): string => (answer as { id: string }).id;
const holding = (net: MemoryNet) =>
  net.hosts.map((host) =>
    [...host.records.values()].some((each) =>
      (each.text + Buffer.from(each.text, 'base64').toString()).includes('Zorblaxian'),
    ),
  );

/** `ann` leads it on host 0, and `bob` is a member on host 1. */
function federation(config = {}) {
  const net = new MemoryNet(2, config);
  const [ann, bob] = net.hosts;
  const members = [{ agent: 'agent:test/bob', role: 'member', trust: 1000 } as const];
  const id = idOf(
    ann!.say('ann', memory.FederateIntent, {
      name: 'alpha',
      members,
      trust: { model: 'uniform', trust: 1000 },
    }),
  );
  net.run(100);
  bob!.say('bob', memory.JoinIntent, { federation: id, role: 'member', via: ann!.address });
  net.run(2000);
  return { net, ann: ann!, bob: bob!, id, scope: `collective/${id}` };
}

it("a federation's leader can erase a member's memory on all replicas, but a member cannot erase the leader's", () => {
  const { net, ann, bob, scope } = federation();
  const own = idOf(ann.say('ann', memory.LearnIntent, { text: 'stays', scope }));
  const id = idOf(bob.say('bob', memory.LearnIntent, { text, scope }));
  net.run(2000);
  bob.say('bob', memory.PromoteIntent, { id, scope: 'agent' });
  expect(holding(net)).toEqual([true, true]);
  expect(bob.say('bob', memory.EraseIntent, { id: own })).toMatchObject({ reason: 'denied' });
  expect(ann.say('ann', memory.EraseIntent, { id })).toMatchObject({ ok: true });
  net.run(2000);
  expect(holding(net)).toEqual([false, false]);
});

it('erasing a memory reports a copy as kept if it is in a federation where the agent has become read-only', () => {
  const { net, ann, bob, id: name, scope } = federation();
  const id = idOf(bob.say('bob', memory.LearnIntent, { text }));
  const copy = idOf(bob.say('bob', memory.PromoteIntent, { id, scope }));
  net.run(2000);
  ann.say('ann', memory.GovernIntent, {
    federation: name,
    change: { invite: 'agent:test/bob', role: 'observer', trust: 1000 },
  });
  net.run(2000);
  bob.say('bob', memory.EraseIntent, { id });
  net.run(2000);
  const report = [...bob.records.values()].find((each) => each.text.includes('"kept"'));
  expect(JSON.parse(report!.text)).toMatchObject({ kept: [{ id: copy, reason: 'refused' }] });
});

it('resends the erasure of a shared memory to a recipient that was offline for days, until the recipient confirms it', () => {
  const { net, ann, bob } = federation({ syncEvery: DAY / 4 });
  const id = idOf(ann.say('ann', memory.LearnIntent, { text }));
  const share = idOf(
    ann.say('ann', memory.ShareIntent, { ids: [id], with: 'agent:test/bob', permission: 'read' }),
  );
  net.run(2000);
  expect(
    bob.say('bob', memory.AcceptShareIntent, { share, from: 'agent:test/ann', trust: 1000 }),
  ).toMatchObject({ ok: true });
  ann.say('ann', memory.RetractIntent, { id });
  net.run(10 * DAY);
  expect(
    bob.engrams().map((each) => each.text),
    'a withdrawal leaves it',
  ).toContain(text);
  net.retryMs = 60_000;
  net.cut.add('0-1');
  ann.say('ann', memory.EraseIntent, { id });
  net.run(3 * DAY);
  net.restart(0);
  net.cut.clear();
  net.run(DAY);
  expect(holding(net)).toEqual([false, false]);
  expect([...ann.records.values()].filter((each) => each.text.includes(share))).toEqual([]);
});

// Of two replicas that cannot reach each other, only one compacts its logs.
it.for([0, 1])(
  'erasing a memory on host %i also erases a concurrent revision and copy on the other host, even after compaction',
  async (eraser, { annotate }) => {
    await annotate('two thousand memories, so that logs are compacted');
    const net = new MemoryNet(2, { retention: 0, evictAfter: DAY, syncEvery: DAY / 4 });
    const [a, b] = [net.hosts[1 - eraser], net.hosts[eraser]];
    const replicas = [net.replica(0), net.replica(1)];
    for (const host of net.hosts) {
      host.say(host.address, memory.ReplicateIntent, { scope: 'agent/ann', replicas });
    }
    const id = idOf(a!.say('ann', memory.LearnIntent, { text }));
    net.run(2000);
    net.cut.add('0-1');
    b!.say('ann', memory.EraseIntent, { id });
    a!.say('ann', memory.ReviseIntent, { id, text: `${text} again` });
    a!.say('ann', memory.PromoteIntent, { id, scope: 'universal' });
    for (const host of net.hosts) {
      for (let i = 0; i < 1100; i++) host.say('ann', memory.LearnIntent, { text: `note ${i}` });
    }
    net.run(3 * DAY);
    for (const host of net.hosts) host.say('ann', memory.LearnIntent, { text: 'a new day' });
    net.run(DAY);
    expect(net.hosts.some((host) => host.measured.has('skein_memory_cut_operations_total'))).toBe(
      true,
    );
    expect(holding(net)).toEqual([eraser === 1, eraser === 0]);
    net.cut.clear();
    net.run(2 * DAY);
    expect(holding(net)).toEqual([false, false]);
    expect(net.hosts.map((host) => host.engrams().length)).toEqual([2202, 2202]);
  },
);
