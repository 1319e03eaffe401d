/**
 * Which process a pid means: a pid alone is reused, a pid with its start time is not. The start time is an opaque text, compared
 * for equality only. Linux reads /proc, other systems ask `ps`. A zombie counts as dead: it holds nothing any more.
 */
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { createHash, randomBytes } from 'node:crypto';

export interface ProcessIdentity {
  readonly pid: number;
  readonly started: string;
}

/** Null when no such process runs. */
export function identityOf(pid: number): ProcessIdentity | null {
  if (!Number.isSafeInteger(pid) || pid <= 0) return null;
  const started = process.platform === 'linux' ? fromProc(pid) : fromPs(pid);
  return started === null ? null : { pid, started };
}

let own: ProcessIdentity | null = null;

export function ownIdentity(): ProcessIdentity {
  own ??= identityOf(process.pid) ?? { pid: process.pid, started: 'unknown' };
  return own;
}

export function isAlive(identity: ProcessIdentity): boolean {
  return identityOf(identity.pid)?.started === identity.started;
}

/** A new name for a temporary file or directory, which tells other processes whose it is. */
export function temporaryName(): string {
  return `skein-${tagOf(ownIdentity())}-${randomBytes(6).toString('hex')}.part`;
}

/** Whether this is a `temporaryName` of a process that has ended. */
export function isAbandoned(name: string): boolean {
  const [, tag, pid] = /^skein-((\d+)-[0-9a-f]{8})-[0-9a-f]{12}\.part$/.exec(name) ?? [];
  return tag !== undefined && ![ownIdentity(), identityOf(Number(pid))].some((one) => one !== null && tagOf(one) === tag);
}

function tagOf({ pid, started }: ProcessIdentity): string {
  return `${pid}-${createHash('sha256').update(started).digest('hex').slice(0, 8)}`;
}

let boot: string | null = null;

/** Ticks since boot are only unique together with the boot. */
function fromProc(pid: number): string | null {
  try {
    boot ??= readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').trim();
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' '); // the name before it may hold spaces and brackets
    return fields[0] === 'Z' || fields[0] === 'X' ? null : `${boot}/${fields[19]}`;
  } catch {
    return null;
  }
}

function fromPs(pid: number): string | null {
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
