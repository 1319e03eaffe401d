/**
 * Decides which hosts hold a memory scope, and which partition a new memory goes into. Both are
 * pure functions, so all hosts agree without coordination. Hosts are ranked by rendezvous hashing
 * (Thaler and Ravishankar, 1996), so adding or removing one moves only the scopes that it holds.
 */
import type { memory } from '../../../../core/contracts/index.ts';
import { sha256Hex } from '../../../../core/kernel/index.ts';

/** Returns the hosts in order of preference for the scope `name`. */
export function rankHosts(name: string, hosts: readonly string[]): readonly string[] {
  const scores = new Map(hosts.map((host) => [host, sha256Hex(`${name}\n${host}`)]));
  return [...scores].toSorted(([, a], [, b]) => (a < b ? -1 : 1)).map(([host]) => host);
}

/** Returns the name of the partition of scope `name` that a new memory goes into. */
export function choosePartition(
  name: string,
  partition: memory.Partition | null,
  {
    type,
    text,
    subject,
    tags,
  }: {
    readonly type: string;
    readonly text: string;
    readonly subject: string | null;
    readonly tags: readonly string[];
  },
  now: number,
): string {
  if (partition === null) return name;
  switch (partition.by) {
    case 'hash': // memories about one subject share a partition, so that contradictions are detected
      return `${name}|${Number.parseInt(sha256Hex(subject ?? text).slice(0, 8), 16) % partition.count}`;
    case 'type':
      return `${name}|${type}`;
    case 'time':
      return `${name}|${Math.floor(now / partition.bucket) * partition.bucket}`;
    case 'tag': {
      const tag = tags.find((each) => each.startsWith(partition.begins));
      return tag === undefined ? name : `${name}|${tag.replaceAll(/[^!-{}~]/g, '-')}`;
    }
  }
}
