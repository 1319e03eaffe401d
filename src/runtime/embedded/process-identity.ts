/**
 * Identifies a process by its pid and start time, because pids are reused. The start time is an
 * opaque string, compared only for equality. It comes from /proc on Linux and from `ps` elsewhere.
 * A zombie counts as dead.
 */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { createHash, randomBytes } from 'node:crypto';

export interface ProcessIdentity {
  readonly pid: number;
  readonly started: string;
}

/** Returns null if no such process is running. */
export function readProcessIdentity(pid: number): ProcessIdentity | null {
  if (!Number.isSafeInteger(pid) || pid <= 0) return null;
  const started = process.platform === 'linux' ? startTimeFromProc(pid) : startTimeFromPs(pid);
  return started === null ? null : { pid, started };
}

let own: ProcessIdentity | null = null;

export function ownIdentity(): ProcessIdentity {
  own ??= readProcessIdentity(process.pid) ?? { pid: process.pid, started: 'unknown' };
  return own;
}

export function isAlive(identity: ProcessIdentity): boolean {
  return readProcessIdentity(identity.pid)?.started === identity.started;
}

/**
 * Returns a new name for a temporary file or directory, from which other processes can identify its
 * owner.
 */
export function temporaryName(): string {
  return `skein-${ownerTag(ownIdentity())}-${randomBytes(6).toString('hex')}.part`;
}

/** Whether this is a `temporaryName` of a process that has ended. */
export function isAbandoned(name: string): boolean {
  const [, tag, pid] = /^skein-((\d+)-[0-9a-f]{8})-[0-9a-f]{12}\.part$/.exec(name) ?? [];
  return (
    tag !== undefined &&
    ![ownIdentity(), readProcessIdentity(Number(pid))].some(
      (one) => one !== null && ownerTag(one) === tag,
    )
  );
}

function ownerTag({ pid, started }: ProcessIdentity): string {
  return `${pid}-${createHash('sha256').update(started).digest('hex').slice(0, 8)}`;
}

let boot: string | null = null;

/** Returns the start time, prefixed with the boot id because it is measured in ticks since boot. */
function startTimeFromProc(pid: number): string | null {
  try {
    boot ??= readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim();
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
    // The command name may contain spaces and parentheses.
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    return fields[0] === 'Z' || fields[0] === 'X' ? null : `${boot}/${fields[19]}`;
  } catch {
    return null;
  }
}

function startTimeFromPs(pid: number): string | null {
  try {
    const line = execFileSync('ps', ['-o', 'stat=,lstart=', '-p', String(pid)], {
      encoding: 'utf8',
      env: { ...process.env, LC_ALL: 'C', TZ: 'UTC' },
      stdio: ['ignore', 'pipe', 'ignore'],
    }).trim();
    return line === '' || line.startsWith('Z') ? null : line.replace(/^\S+\s+/, '');
  } catch {
    return null;
  }
}
