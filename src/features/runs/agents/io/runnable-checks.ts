/**
 * Words the checks for a prompt so that they run in the agent's shell. Skein runs a check with
 * `node_modules/.bin` on its PATH. The agent does not get that PATH, because a package could then
 * replace the agent's own program.
 */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { work } from '../../contracts/index.ts';
import { shellWord } from '../../../../core/kernel/shell-quote.ts';

type Check = NonNullable<work.AgentPayload['checks']>[number];

const SCRIPT_CALL = /\b(?:npm|pnpm|yarn|bun) (?:test|run ([\w:.-]+))/;
const ADDED_REPORTER = / --(?:reporter=)?verbose$/;
/** One call of a program that finds the packages' tools by itself, or has no use for them. */
const SELF_SUFFICIENT =
  /^(?:npm|npx|pnpm|yarn|bun|node|go|cargo|mvn|pytest|python3?)(?: [^;&|`$\n]*)?$/;

/**
 * Returns the payload with each check of the run and of the task as one line to run from the top of
 * the workspace.
 */
export function withRunnableChecks(payload: work.AgentPayload): work.AgentPayload {
  const { workspace, task, checks = [] } = payload;
  return {
    ...payload,
    checks: checks.map((check) => ({ command: runnableLine(workspace, check), directory: '' })),
    task: {
      ...task,
      checks: task.checks.map((command) => runnableLine(workspace, { command, directory: '' })),
    },
  };
}

function runnableLine(workspace: string, check: Check): string {
  const { directory } = check;
  const command = SELF_SUFFICIENT.test(check.command)
    ? check.command
    : (scriptCall(workspace, check) ?? check.command);
  const depth = directory === '' ? 0 : directory.split('/').length;
  const bins = Array.from({ length: depth + 1 }, (_, up) => `${'../'.repeat(up)}node_modules/.bin`)
    .filter((bin) => existsSync(join(workspace, directory, bin)))
    .map((bin) => `$PWD/${bin}:`);

  const steps = directory === '' ? [] : [`cd ${shellWord(`./${directory}`)}`];
  if (bins.length > 0 && !SELF_SUFFICIENT.test(command)) {
    steps.push(`export PATH="${bins.join('')}$PATH"`);
  }
  // A comment or a here-document would swallow a parenthesis on its line.
  return steps.length === 0
    ? command
    : `(${[...steps, command].join(' && ')}${/[#\n]/.test(command) ? '\n' : ''})`;
}

/**
 * Returns a call such as `npm test` if that script is exactly the check. It is not if Skein has
 * turned off a watch mode.
 */
function scriptCall(workspace: string, { name = '', command, directory }: Check): string | null {
  const [call, script = 'test'] = SCRIPT_CALL.exec(name) ?? [];
  if (call === undefined) return null;
  try {
    const manifest = JSON.parse(
      readFileSync(join(workspace, directory, 'package.json'), 'utf8'),
    ) as {
      scripts?: Record<string, string>;
    };
    const isSame = [command, command.replace(ADDED_REPORTER, '')].includes(
      manifest.scripts?.[script]?.trim() ?? '',
    );
    // `bun test` is Bun's own runner, and not the script.
    return isSame ? call.replace('bun test', 'bun run test') : null;
  } catch {
    return null; // an earlier attempt may have left the manifest broken
  }
}
