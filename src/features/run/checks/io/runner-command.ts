/** Finds the test runner behind a check such as `npm test`, so that its command can be narrowed to some tests. */
import type { work } from '../../../../core/contracts/index.ts';
import type { GitIo } from '../../workspace/io/repository/git.ts';
import { readTree } from '../../workspace/io/repository/read-tree.ts';
import { pathInDirectory } from './projects.ts';
import { expandScript } from './script.ts';

const SCRIPT_CALL = /^(?:npm|pnpm|yarn) +(?:run +)?([\w:-]+)$/;

/** Returns the check with the command of the package script that it calls, if that is one command. Otherwise returns it as it is. */
export async function withRunnerCommand(
  check: work.CheckSpec,
  { repository, tree }: { readonly repository: string; readonly tree: string },
  io: GitIo,
): Promise<work.CheckSpec> {
  const script = SCRIPT_CALL.exec(check.command)?.[1];
  if (script === undefined) return check;
  const manifest = await (await readTree(io, repository, tree)).readFile(pathInDirectory(check.directory, 'package.json'));
  const { parts, notes } = expandScript(script, readScripts(manifest), check.directory);
  const [only] = parts;
  const isPlain = parts.length === 1 && notes.length === 0 && only!.directory === check.directory;
  return isPlain ? { ...check, command: only!.command } : check;
}

function readScripts(manifest: string | null): Record<string, string> {
  try {
    const { scripts = {} } = JSON.parse(manifest ?? '{}') as { scripts?: Record<string, unknown> };
    return Object.fromEntries(
      Object.entries(scripts).flatMap(([name, line]) => (typeof line === 'string' ? [[name, line]] : [])),
    );
  } catch {
    return {};
  }
}
