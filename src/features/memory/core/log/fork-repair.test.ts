import { describe, expect, it } from 'vitest';
import { MemoryNet } from '../../../../../test/fixtures/memory-net.ts';
import { memory } from '../../../../core/contracts/index.ts';

const texts = (host) =>
  host
    .engrams()
    .map(({ text }) => text)
    .toSorted();
const troubles = (host) => host.room.query({ ask: 'troubles' }).map(({ kind }) => kind);
const logBytes = (host) =>
  [...host.records.values()]
    .flatMap(({ table, text }) =>
      table === 'log' ? Buffer.from(text, 'base64').toString('latin1') : [],
    )
    .join();

/** Host 1 is a copy of host 0, and host 2 is another replica. Both copies have learned `before`. */
function copies(seeded) {
  const net = new MemoryNet(3);
  const [a, copy] = net.hosts;
  const before = a.say('ann', memory.LearnIntent, { text: 'before' }).id;
  net.run(2000);
  copy.options.keys = a.options.keys;
  for (const [key, record] of a.records) copy.records.set(key, record);
  for (const n of [0, 1]) {
    if (seeded) net.hosts[n].options.epochSeed = 1_000_000 * (n + 1);
    net.restart(n);
  }
  const meet = () => {
    const replicas = net.hosts.map((_, n) => net.replica(n));
    for (const host of net.hosts) {
      host.say(host.address, memory.ReplicateIntent, { scope: 'agent/ann', replicas });
    }
    net.run(61_000);
  };
  return { net, a, copy, before, meet };
}

describe('a memory store and a copy of it that both write in the same millisecond', () => {
  it('do not fork their operation log', () => {
    const { net, a, copy, meet } = copies(true);
    a.say('ann', memory.LearnIntent, { text: 'original' });
    copy.say('ann', memory.LearnIntent, { text: 'copy' });
    meet();
    for (const host of net.hosts) {
      expect(texts(host)).toEqual(['before', 'copy', 'original']);
      expect([...host.records.keys()].filter((key) => key.endsWith('/fork'))).toEqual([]);
    }
  });

  it("repair the log fork caused by equal clock-based log ids, keep both sides' memories and can still erase them", () => {
    const { net, a, copy, before, meet } = copies(false);
    const draft = a.say('ann', memory.LearnIntent, { text: 'draft' }).id;
    a.say('ann', memory.ReviseIntent, { id: draft, text: 'original' });
    a.say('ann', memory.ReviseIntent, { id: before, text: 'revised' });
    copy.say('ann', memory.LearnIntent, { text: 'from the copy' });
    copy.say('ann', memory.EraseIntent, {
      id: copy.say('ann', memory.LearnIntent, { text: 'a secret' }).id,
    });
    meet();
    for (const [n, host] of net.hosts.entries()) {
      net.restart(n);
      expect(texts(host)).toEqual(['from the copy', 'original', 'revised']);
      expect(troubles(host)).toEqual([]);
    }
    copy.say('ann', memory.EraseIntent, {
      id: copy.engrams().find(({ text }) => text === 'from the copy').id,
    });
    net.run(61_000);
    for (const host of net.hosts) expect(logBytes(host)).not.toMatch(/from the copy|a secret/);
  });

  it('report a forked log instead of repairing it if a later operation could refer to either branch', () => {
    const { net, a, copy, meet } = copies(false);
    const { id } = a.say('ann', memory.LearnIntent, { text: 'retracted later' });
    copy.say('ann', memory.LearnIntent, { text: 'copy' });
    net.restart(0);
    a.say('ann', memory.RetractIntent, { id });
    meet();
    for (const host of net.hosts) {
      expect(texts(host)).not.toContain('retracted later');
      expect(troubles(host)).toEqual(['forked']);
    }
  });
});
