/**
 * Which hosts hold a scope, and which part of a scope a memory belongs to: functions of names alone, so that every host answers
 * alike without asking. A host that comes or goes moves only what it held (rendezvous hashing: Thaler and Ravishankar, 1996).
 */
import type { memory } from '../../../core/contracts/index.ts';
import { sha256Hex } from '../../../core/kernel/index.ts';

/** Hosts in the order in which they are to hold it. */
export function placed(name: string, hosts: readonly string[]): readonly string[] {
  const scores = new Map(hosts.map((host) => [host, sha256Hex(`${name}\n${host}`)]));
  return [...scores].toSorted(([, a], [, b]) => (a < b ? -1 : 1)).map(([host]) => host);
}

/** The scope that a new memory of `name` goes into. */
export function partOf(
  name: string,
  partition: memory.Partition | null,
  {
    type,
    text,
    subject,
    tags,
  }: { readonly type: string; readonly text: string; readonly subject: string | null; readonly tags: readonly string[] },
  now: number,
): string {
  if (partition === null) return name;
  switch (partition.by) {
    case 'hash': // what speaks of one subject stays together, so that contradictions meet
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
