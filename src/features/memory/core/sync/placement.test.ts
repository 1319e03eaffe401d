import { describe, expect, it } from 'vitest';
import { choosePartition, rankHosts } from './placement.ts';

describe('memory placement', () => {
  const said = {
    type: 'episodic',
    text: 'the server came up',
    subject: null,
    tags: ['net', 'team:blue reef'],
  };

  it('partitions a scope by subject, type, time or tag', () => {
    const of = (
      partition: Parameters<typeof choosePartition>[1],
      more: object = {},
      now = 7_300_000,
    ) => choosePartition('collective/x', partition, { ...said, ...more }, now);
    const hash = { by: 'hash', count: 8 } as const;
    expect(of(null)).toBe('collective/x');
    expect(of({ by: 'type' })).toBe('collective/x|episodic');
    expect(of({ by: 'time', bucket: 3_600_000 })).toBe('collective/x|7200000');
    expect(of({ by: 'tag', begins: 'team:' })).toBe('collective/x|team:blue-reef');
    expect(of({ by: 'tag', begins: 'ship:' })).toBe('collective/x');
    expect(of(hash, { subject: 'port', text: 'is 80' })).toBe(
      of(hash, { subject: 'port', text: 'is 81' }),
    );
    expect(
      new Set(Array.from({ length: 64 }, (_, i) => of(hash, { subject: `thing ${i}` }))).size,
    ).toBe(8);
  });

  it('moves only the partitions of a host that leaves', () => {
    const hosts = ['a', 'b', 'c', 'd', 'e'];
    for (let i = 0; i < 50; i++) {
      const before = rankHosts(`scope ${i}`, hosts);
      expect(rankHosts(`scope ${i}`, hosts.slice(0, 4))).toEqual(
        before.filter((each) => each !== 'e'),
      );
    }
  });
});
