/**
 * Finds the machine's listening Unix sockets, so that the sandbox can hide them. A read-only mount
 * does not protect a socket, because connecting is not a write.
 */
import { readFileSync, readlinkSync } from 'node:fs';
import { resolve } from 'node:path';
import { entryAt, namesIn, realPath } from '../paths.ts';

/**
 * Matches a listening socket with a path in /proc/net/unix, and captures its inode and the name it
 * was bound with.
 */
const LISTENING = /^\S+ \S+ \S+ 00010000 \S+ \S+ +(\d+) ([^@\n].*)$/gm;

/**
 * Cached paths of sockets bound with a relative name, by inode. Finding one requires a scan of all
 * processes.
 */
let located: ReadonlyMap<string, readonly string[]> = new Map();

export function listeningSockets(): string[] {
  const bound = Array.from(
    readFileSync('/proc/net/unix', 'utf8').matchAll(LISTENING),
    (match) => [match[1]!, match[2]!] as const,
  );
  const relative = new Map(bound.filter(([, name]) => !name.startsWith('/')));
  if ([...relative.keys()].some((inode) => !located.has(inode))) located = locate(relative);
  const paths = bound.flatMap(([inode, name]) =>
    name.startsWith('/') ? [name] : located.get(inode)!,
  );
  return [...new Set(paths.flatMap((path) => realPath(path) ?? []))].filter(
    (path) => entryAt(path)?.isSocket() === true,
  );
}

/**
 * Resolves relative socket names against the working directory of each process that has the socket
 * open.
 */
function locate(names: ReadonlyMap<string, string>): Map<string, string[]> {
  const found = new Map(
    Array.from(names.keys(), (inode): [string, string[]] => [
      inode,
      [...(located.get(inode) ?? [])],
    ]),
  );
  for (const pid of namesIn('/proc').filter((name) => /^\d+$/.test(name))) {
    for (const fd of namesIn(`/proc/${pid}/fd`)) {
      try {
        const inode = /^socket:\[(\d+)\]$/.exec(readlinkSync(`/proc/${pid}/fd/${fd}`))?.[1] ?? '';
        if (!located.has(inode)) {
          found.get(inode)?.push(resolve(readlinkSync(`/proc/${pid}/cwd`), names.get(inode)!));
        }
      } catch {
        // The process ended or closed the descriptor.
      }
    }
  }
  return found;
}
