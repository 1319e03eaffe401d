/**
 * The file that lists the process groups that a process supervisor has started, so that its
 * successor can kill them. One line is appended before a command runs, and one when its group has
 * ended. It is not synced, because no process survives a power failure.
 */
import { closeSync, ftruncateSync, mkdirSync, openSync, readFileSync, writeSync } from 'node:fs';
import { dirname } from 'node:path';
import { killMarked, signalGroup, readStartTime } from './process-table.ts';
import type { CleanupCounts } from './wire.ts';

/**
 * `execution` is the id of this run of the program. `start` is the process's start time, which
 * detects a reused pid.
 */
export interface RecordedProcess {
  readonly execution: string;
  readonly pid: number;
  readonly start: string;
  readonly label: string;
  readonly command: string;
}

export interface ProcessRecord {
  add(recorded: RecordedProcess): void;
  end(execution: string): void;
  close(): void;
}

const GONE_MS_MAX = 2_000; // a killed group exits in milliseconds, unless it is stuck in the kernel

export function openRecord(file: string): ProcessRecord {
  mkdirSync(dirname(file), { recursive: true });
  const fd = openSync(file, 'a', 0o600);
  const write = (line: object): void => void writeSync(fd, `${JSON.stringify(line)}\n`);
  return {
    add: (recorded) => write(recorded),
    end: (execution) => write({ ended: execution }),
    close: () => closeSync(fd),
  };
}

function read(file: string): { live: RecordedProcess[]; executions: Set<string> } {
  const live = new Map<string, RecordedProcess>();
  const executions = new Set<string>();
  let text = '';
  try {
    text = readFileSync(file, 'utf8');
  } catch {
    // No file yet: this is the run's first supervisor.
  }
  for (const line of text.split('\n')) {
    try {
      const entry = JSON.parse(line) as RecordedProcess & { ended?: string };
      if (entry.ended !== undefined) {
        live.delete(entry.ended);
      } else {
        live.set(entry.execution, entry);
        executions.add(entry.execution);
      }
    } catch {
      // A line truncated by a crash. A command runs only after its line is complete, so this one
      // never ran.
    }
  }
  return { live: [...live.values()], executions };
}

/**
 * Kills the processes that the file's last writer left running, and empties the file. That writer
 * must be dead. Returns the number of process groups killed, and of processes that had `escaped`
 * their group and were found by the execution id that they inherited.
 */
export async function cleanUp(file: string): Promise<CleanupCounts> {
  const { live, executions } = read(file);
  if (executions.size === 0) return { groups: 0, escaped: 0 };
  const found: RecordedProcess[] = [];
  for (const recorded of live) {
    // It has exited, or the pid was reused.
    if ((await readStartTime(recorded.pid)) !== recorded.start) continue;
    signalGroup(recorded.pid, 'SIGKILL');
    found.push(recorded);
  }
  for (const recorded of found) {
    const until = performance.now() + GONE_MS_MAX;
    while ((await readStartTime(recorded.pid)) === recorded.start && performance.now() < until) {
      await new Promise((resolve) => void setTimeout(resolve, 5));
    }
  }
  const escaped = await killMarked(executions);
  const fd = openSync(file, 'r+');
  ftruncateSync(fd);
  closeSync(fd);
  return { groups: found.length, escaped };
}
