/**
 * The process supervisor's view of the machine's processes: their identity (pid and start time),
 * process groups and resource usage. It reads /proc if available and runs `ps` otherwise. It never
 * kills a pid whose identity it has not checked.
 *
 * Each run of a supervised program is an execution. All of its processes inherit a mark derived
 * from the execution's id, by which even descendants that left its process group are found.
 */
import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync, statfsSync, statSync } from 'node:fs';
import { setTimeout } from 'node:timers/promises';
import { getPriority, setPriority } from 'node:os';

/** The environment variable that carries the execution id in every supervised program. */
export const MARKER = 'SKEIN_EXEC';

const hasProc: boolean = existsSync('/proc/self/stat');
// Start times count from boot, so the boot id is needed to keep them unique across reboots.
const boot: string = hasProc
  ? readFileSync('/proc/sys/kernel/random/boot_id', 'utf8').slice(0, 8)
  : '';
const PAGE_BYTES = 4096; // some arm64 kernels use larger pages, and memory is underreported there
const PASSES_MAX = 50; // a process that forks during the scan is caught by the next pass
const DYING_MS = 5; // gives a killed process time to be scheduled and exit on a busy machine
const TMPFS = 0x0102_1994; // the file system type that statfs reports
const THREAD_EXIT_SIGNAL = '-1'; // /proc does not list threads, but answers for their ids
const START_WORDS = 5; // as in `Tue Dec 22 17:32:23 2026`
const MARKED = new RegExp(`(?:^|[ \\0])${MARKER}=([^ \\0]+)`);

function ps(...columns: string[]): Promise<string> {
  return new Promise((resolve) => {
    execFile(
      'ps',
      columns,
      { maxBuffer: 64 * 1024 * 1024, env: { PATH: '/bin:/usr/bin', LC_ALL: 'C' } },
      (_, stdout) => resolve(stdout),
    );
  });
}

/**
 * Returns the fields of /proc/<pid>/stat from the third on, because the second (the command name)
 * may contain spaces and parentheses. In the result, index 0 is the state, 1 the parent, 2 the
 * process group, 19 the start time, 21 the resident pages and 35 the exit signal.
 */
function stat(pid: number): string[] | null {
  try {
    const text = readFileSync(`/proc/${pid}/stat`, 'utf8');
    return text.slice(text.lastIndexOf(')') + 2).split(' ');
  } catch {
    return null;
  }
}

/**
 * Returns the process's start time as an opaque string, or null if it has exited or is a zombie.
 */
export async function readStartTime(pid: number): Promise<string | null> {
  if (hasProc) {
    const fields = stat(pid);
    return fields === null || fields[0] === 'Z' ? null : `${fields[19]}@${boot}`;
  }
  const text = (await ps('-o', 'lstart=', '-p', String(pid))).trim();
  return text === '' ? null : text;
}

/** Signals a process group. Returns false if the group no longer exists. */
export function signalGroup(pid: number, signal: NodeJS.Signals): boolean {
  try {
    process.kill(-pid, signal);
    return true;
  } catch (error) {
    // macOS reports this for a group of zombies.
    return (error as NodeJS.ErrnoException).code === 'EPERM';
  }
}

/**
 * Signals the members of a process group except its leader, whose exit would tear down the whole
 * sandbox at once. Linux only.
 */
export function signalMembers(leader: number, signal: NodeJS.Signals): void {
  for (const pid of readdirSync('/proc').map(Number)) {
    if (!Number.isInteger(pid) || pid === leader || stat(pid)?.[2] !== String(leader)) continue;
    try {
      process.kill(pid, signal);
    } catch {
      // It has already exited.
    }
  }
}

/**
 * Returns the number that marks all processes of an execution. On Linux it is stored as the
 * process's soft limit on file locks, a limit that kernels since 2.4 ignore. Children inherit it
 * even if they change their environment, session or parent. It always has 15 digits, which
 * distinguishes it from a real limit.
 */
function executionMark(execution: string): string {
  return String(2 ** 48 + createHash('sha256').update(execution).digest().readUIntBE(0, 6));
}

/**
 * Returns shell code that sets the mark. The `ulimit` flag for file locks is -w in dash and
 * busybox, and -x in bash. If both fail, only the `MARKER` variable identifies the execution.
 */
export function markCommand(execution: string): string {
  const mark = executionMark(execution);
  return `{ ulimit -S -w ${mark} || ulimit -S -x ${mark}; } 2>/dev/null; `;
}

function markIn(environment: string): string | null {
  const execution = MARKED.exec(environment)?.[1];
  return execution === undefined ? null : executionMark(execution);
}

/** Returns a process's mark, or null if it has none, has exited or belongs to another user. */
function readMark(pid: number): string | null {
  const read = (file: string): string => {
    try {
      return readFileSync(`/proc/${pid}/${file}`, 'latin1');
    } catch {
      return '';
    }
  };
  return /^Max file locks +(\d{15}) /m.exec(read('limits'))?.[1] ?? markIn(read('environ'));
}

interface ProcessRow {
  readonly pid: number;
  readonly parent: number;
  readonly group: number;
  readonly bytes: number;
  readonly start: string;
  readonly isZombie: boolean;
  readonly mark: string | null;
}

/**
 * The marks from earlier scans, by pid. They still identify a process's execution after its parent
 * has exited or, on macOS, after its environment is no longer readable.
 */
const previousScan = new Map<number, { readonly start: string; readonly mark: string | null }>();
/** The pids that belonged to one of this supervisor's executions when they were last seen. */
const ownPids = new Set<number>();

/**
 * Lists the processes with these pids, or all of them. `withMarks` matters only on macOS, where
 * reading the marks takes longer than everything else.
 */
async function listProcesses(
  withMarks: boolean,
  pids: readonly number[] | null,
): Promise<ProcessRow[]> {
  if (hasProc) {
    // Most new pids are gone by now, and an exception costs ten times as much as the test.
    const existing =
      pids?.filter((pid) => existsSync(`/proc/${pid}`)) ?? readdirSync('/proc').map(Number);
    return existing.flatMap((pid) => {
      const fields = Number.isInteger(pid) ? stat(pid) : null;
      if (fields === null || fields[35] === THREAD_EXIT_SIGNAL) return [];
      const state = fields[0];
      const parent = fields[1];
      const group = fields[2];
      const start = fields[19]!;
      const pages = fields[21];
      const before = previousScan.get(pid);
      const mark = before?.start === start ? before.mark : readMark(pid);
      const bytes = Number(pages) * PAGE_BYTES;
      return [
        {
          pid,
          parent: Number(parent),
          group: Number(group),
          bytes,
          start,
          isZombie: state === 'Z',
          mark,
        },
      ];
    });
  }
  const columns = 'pid=,ppid=,pgid=,rss=,stat=,lstart=';
  const text = await (withMarks ? ps('-Eww', '-axo', `${columns},command=`) : ps('-axo', columns));
  return text.split('\n').flatMap((line) => {
    const [pid, parent, group, kilobytes, state, ...rest] = line.trim().split(/\s+/);
    if (state === undefined) return [];
    const start = rest.slice(0, START_WORDS).join(' ');
    const before = previousScan.get(Number(pid));
    const mark = markIn(line) ?? (before?.start === start ? before.mark : null);
    const own = {
      pid: Number(pid),
      parent: Number(parent),
      group: Number(group),
      bytes: Number(kilobytes) * 1024,
    };
    return [{ ...own, start, isZombie: state.startsWith('Z'), mark }];
  });
}

/**
 * Returns the processes that belong to one of `marks`, each with that mark as its `owner`. A
 * process belongs to a mark if either of these is true of it or of one of its ancestors:
 * - It carries the mark.
 * - It is in a process group that `leaders` maps to the mark.
 *
 * With `newPids`, only those, the leaders and the processes found earlier are examined.
 */
async function findMarkedProcesses(
  marks: ReadonlySet<string>,
  leaders: ReadonlyMap<number, string>,
  withMarks: boolean,
  newPids: readonly number[] | null = null,
): Promise<readonly (ProcessRow & { readonly owner: string })[]> {
  const pids = newPids === null ? null : [...new Set([...ownPids, ...leaders.keys(), ...newPids])];
  const rows = await listProcesses(withMarks, pids);
  const byPid = new Map(rows.map((row) => [row.pid, row]));
  const findOwner = (row: ProcessRow): string | null => {
    // The table changes while it is read, so parent links may form a cycle.
    const visited = new Set<ProcessRow>();
    for (
      let at: ProcessRow | undefined = row;
      at !== undefined && !visited.has(at);
      at = byPid.get(at.parent)
    ) {
      if (at.mark !== null && marks.has(at.mark)) return at.mark;
      const groupMark = leaders.get(at.group);
      if (groupMark !== undefined) return groupMark;
      visited.add(at);
    }
    return null;
  };
  const owned = rows.map((row) => ({ ...row, owner: findOwner(row) }));
  for (const pid of pids ?? previousScan.keys()) {
    if (byPid.get(pid)?.start === previousScan.get(pid)?.start) continue;
    previousScan.delete(pid);
    ownPids.delete(pid);
  }
  for (const { pid, start, mark, owner } of owned) {
    if (owner !== null) ownPids.add(pid);
    // Only a full scan would notice that an unrelated process has exited, so only that remembers
    // one.
    if (pids === null || owner !== null) previousScan.set(pid, { start, mark: mark ?? owner });
  }
  return owned.filter((row): row is ProcessRow & { owner: string } => row.owner !== null);
}

/** Kills every process of these executions. Resolves with their number once they have exited. */
export async function killMarked(executions: ReadonlySet<string>): Promise<number> {
  const marks = new Set(Array.from(executions, executionMark));
  const killed = new Set<number>();
  for (let pass = 0; pass < PASSES_MAX; pass += 1) {
    const alive = (await findMarkedProcesses(marks, new Map(), true)).filter(
      ({ pid, isZombie }) => !isZombie && pid !== process.pid,
    );
    if (alive.length === 0) break;
    const before = killed.size;
    for (const { pid } of alive) {
      killed.add(pid);
      try {
        process.kill(pid, 'SIGKILL');
      } catch {
        // It has already exited.
      }
    }
    if (killed.size === before) await setTimeout(DYING_MS);
  }
  return killed.size;
}

/**
 * Sends a signal to every process of these programs, including those that are started meanwhile.
 */
export async function signalPrograms(
  programs: readonly { readonly pid: number; readonly execution: string }[],
  signal: NodeJS.Signals,
): Promise<void> {
  const leaders = new Map(programs.map(({ pid, execution }) => [pid, executionMark(execution)]));
  const signalled = new Set([process.pid]);
  for (let pass = 0; pass < PASSES_MAX; pass += 1) {
    const found = await findMarkedProcesses(new Set(leaders.values()), leaders, true);
    const remaining = found.filter(({ pid }) => !signalled.has(pid));
    if (remaining.length === 0) return;

    for (const { pid } of remaining) {
      signalled.add(pid);
      try {
        process.kill(pid, signal);
      } catch {
        // It has already exited.
      }
    }
    if (signal === 'SIGCONT') return; // what starts from now on is running
  }
}

/** The current resource usage of a program and all its descendants. */
export interface ResourceUsage {
  /**
   * Resident bytes, plus the content of its private /tmp. A page shared by two processes counts
   * twice.
   */
  memory: number;
  processes: number;
  /** Open files. 0 if they were not requested or cannot be read. */
  files: number;
}

function openFiles(pid: number): number {
  try {
    return readdirSync(`/proc/${pid}/fd`).length;
  } catch {
    return 0; // it has exited, or there is no /proc
  }
}

/**
 * Returns the bytes used in a sandbox's tmpfs, which contains its /tmp, /dev/shm and the writes to
 * its home. The kernel counts that memory for no process.
 */
function tmpfsBytes(pid: number): number {
  try {
    const path = `/proc/${pid}/root/tmp`;
    if (statSync(path).dev === statSync('/tmp').dev) return 0;
    const { type, blocks, bfree, bsize } = statfsSync(path);
    return type === TMPFS ? (blocks - bfree) * bsize : 0;
  } catch {
    return 0; // it has exited, or there is no /proc
  }
}

/**
 * Measures the usage of each program, keyed by its pid. `newPids` are the pids allocated since the
 * previous measurement or the program's start. Without them, the whole process table is read.
 */
export async function measureUsage(
  programs: readonly { readonly pid: number; readonly execution: string }[],
  withFiles = false,
  newPids: readonly number[] | null = null,
): Promise<Map<number, ResourceUsage>> {
  const leaders = new Map(programs.map(({ pid, execution }) => [pid, executionMark(execution)]));
  const usageByPid = new Map(
    programs.map(({ pid }) => [pid, { memory: 0, processes: 0, files: 0 }]),
  );
  const byMark = new Map(Array.from(leaders, ([pid, mark]) => [mark, pid]));
  for (const { pid, parent, bytes, owner } of await findMarkedProcesses(
    new Set(byMark.keys()),
    leaders,
    false,
    newPids,
  )) {
    const leader = byMark.get(owner)!;
    const sum = usageByPid.get(leader)!;
    // The leader may stay outside the sandbox that it sets up, so read the tmpfs through its child.
    sum.memory += bytes + (parent === leader ? tmpfsBytes(pid) : 0);
    sum.processes += 1;
    if (withFiles) sum.files += openFiles(pid);
  }
  return usageByPid;
}

const NICE_MAX = 19;
const NICE_STEP = 5;

/**
 * Sets the priority of process `pid` (0 for this process) one step below this process's own. The
 * step is relative, so the host stays above the supervisor, and the supervisor above the programs,
 * even when Skein runs under `nice`. No process ever needs to raise its priority, which would
 * require root.
 */
export function lowerPriority(pid: number): void {
  try {
    setPriority(pid, Math.min(NICE_MAX, getPriority() + NICE_STEP));
  } catch {
    // The process has ended, or the system forbids the call: it keeps the priority that it
    // inherited.
  }
}
