/**
 * Writes the shell code that runs a preview's steps and then its processes, all in one sandbox and
 * so on one loopback.
 */
import { join } from 'node:path';
import { singleQuoted } from '../../../core/kernel/shell-quote.ts';
import type { PreviewProcess, Step } from './detect-processes.ts';

/** `root` is the top of the checkout. The script ends when a step fails or any process ends. */
export function processScript(
  root: string,
  steps: readonly Step[],
  processes: readonly PreviewProcess[],
): string {
  const inDirectory = ({ command, directory }: Step, setPort = ':'): string =>
    `(cd ${singleQuoted(join(root, directory))} || exit; PATH=$PWD/node_modules/.bin:$PATH; ${setPort}; exec /bin/sh -c ${singleQuoted(command)})`;
  const report = (step: Step): string =>
    `printf 'skein: %s exited with code %s\\n' ${singleQuoted(describeStep(step))} $skein_code >&2`;
  const preparation = steps.map(
    (step) => `${inDirectory(step)} || { skein_code=$?; ${report(step)}; exit $skein_code; }`,
  );

  // Without `$PORT`, a further process takes its usual port, where the others expect it.
  const commands = processes.map((each, index) => {
    if (each.port !== undefined) return inDirectory(each, `export PORT=${each.port}`);
    return inDirectory(each, index === 0 ? ':' : 'unset PORT');
  });
  if (processes.length === 1) return [...preparation, ...commands].join('\n');

  const jobs = processes.map(
    (each, index) => `{ ${commands[index]}; skein_code=$?; ${report(each)}; kill -USR1 $$; } &`,
  );
  return [...preparation, "trap 'exit 1' USR1", ...jobs, 'wait'].join('\n');
}

export function describeStep({ command, directory }: Step): string {
  return directory === '' ? command : `${command} (in ${directory})`;
}
