/** Runs a command on a state directory, in this process. */
import { dirname } from 'node:path';
import { main } from '../../src/surfaces/cli/main.ts';
import { processSurface } from '../../src/surfaces/cli/process.ts';

export function runCommand(home: string, ...args: string[]) {
  let output = '';
  const listeners = new Set<() => void>();
  const stream = {
    write: (text) => (output += text),
    isTTY: true,
    columns: 160,
    rows: 24,
    colors: 1,
  };
  const onSignal = (listener) => (listeners.add(listener), () => listeners.delete(listener));
  const surface = {
    ...processSurface(),
    cwd: dirname(home),
    env: {},
    stdout: stream,
    stderr: stream,
    onSignal,
  };
  const ended = main([...args, '--home', home], surface).then((code) => ({ code, output }));
  return {
    ended,
    get output() {
      return output;
    },
    stop() {
      for (const listener of listeners) listener();
      return ended;
    },
  };
}
