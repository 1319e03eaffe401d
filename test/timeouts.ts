/**
 * Describes what a test was waiting for when it timed out. The next test may end the wait, and the
 * file's end removes its traces.
 */
import { spawnSync } from 'node:child_process';

const COMMAND_CHARACTERS_MAX = 300;

export function describeWait(): string {
  const resources = process.getActiveResourcesInfo().toSorted().join(', ');
  return [
    `Active in this worker: ${resources}`,
    'Its processes (pid, parent, age, state, command):',
    ...listDescendants(),
  ].join('\n');
}

function listDescendants(): string[] {
  const ps = spawnSync('ps', ['-axww', '-o', 'pid=,ppid=,etime=,stat=,args='], {
    encoding: 'utf8',
  });
  if (ps.status !== 0) return [`ps failed: ${ps.error?.message ?? ps.stderr}`];

  const rows = ps.stdout.split('\n').map((line) => {
    const [pid, parent] = line.trim().split(/\s+/, 2).map(Number);
    return { pid, parent, line: line.slice(0, COMMAND_CHARACTERS_MAX) };
  });
  const below = (above: number | undefined): string[] =>
    rows
      .filter(({ pid, parent }) => parent === above && pid !== ps.pid)
      .flatMap(({ pid, line }) => [line].concat(below(pid)));
  return below(process.pid);
}
