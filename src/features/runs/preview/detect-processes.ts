/**
 * Finds the processes that make up a project's application: the server of its page, and the APIs
 * that the page may call.
 */
import { posix } from 'node:path';
import { ProblemError } from '../../../platform/problem.ts';
import type { ReadTree } from '../workspace/io/index.ts';
import { detectIn, HOW_TO_SET, type ServerCommand } from './detect-command.ts';

export interface Step {
  /** A shell command. */
  readonly command: string;
  /** Relative to the top of the repository. */
  readonly directory: string;
}

export interface PreviewProcess extends Step {
  /** The port on which it listens, if that is known and is not the one in `$PORT`. */
  readonly port?: number | undefined;
  /** Whether the preview waits for it to listen. */
  readonly isServer: boolean;
}

const MANIFEST =
  /^(?:[^/]+\/){1,2}(?:package\.json|manage\.py|pyproject\.toml|requirements\.txt|Procfile)$/;
const NOT_THE_APPLICATION = /(?:^|\/)(?:node_modules|examples?|tests?|fixtures|docs)\//;
const SIDE_SITE = /(?:^|\/)(?:site|website|www|landing|marketing|blog|storybook|playground)$/;

/**
 * Returns the servers to start, with that of the page first. It looks in the task's directory, at
 * the top, and up to two levels below the top. `changed` lists the files of the change.
 * @throws ProblemError if there is no application, or several that are unrelated.
 */
export async function detectServers(
  tree: ReadTree,
  taskDirectory: string,
  changed: readonly string[],
): Promise<ServerCommand[]> {
  const manifests = tree.treeFiles.filter(
    (path) => MANIFEST.test(path) && !NOT_THE_APPLICATION.test(path),
  );
  const found: ServerCommand[] = [];
  for (const directory of new Set([
    taskDirectory,
    '',
    ...manifests.map((path) => posix.dirname(path)),
  ])) {
    const server = await detectIn(tree, directory);
    if (server !== null) found.push(server);
  }

  const preferred = found.find(({ directory }) => directory === taskDirectory || directory === '');
  if (preferred?.role === 'other') return [preferred];
  const apis = found.filter(({ role }) => role === 'api');
  const frontEnds = found.filter(({ role }) => role === 'front-end');
  const page = preferred?.role === 'front-end' ? preferred : chooseFrontEnd(frontEnds, changed);
  if (page !== undefined) {
    // Vite without a page of its own only serves the assets of Django's pages.
    const hasPage =
      page.usualPort !== 5173 || tree.treeFiles.includes(posix.join(page.directory, 'index.html'));
    const django = hasPage
      ? undefined
      : apis.find(({ directory }) => tree.treeFiles.includes(posix.join(directory, 'manage.py')));
    return [...new Set([django ?? page, page, ...apis])];
  }

  const applications = found.filter(({ role }) => role !== 'workspaces');
  if (preferred?.role === 'api') return [preferred];
  if (applications.length === 1) return applications;
  if (preferred !== undefined) return [preferred];
  if (applications.length === 0) {
    const searched =
      'there is no dev or start script in package.json, no manage.py, no FastAPI application and no Procfile';
    throw new ProblemError({
      kind: 'missing',
      what: 'found no application to preview',
      next: HOW_TO_SET,
      details: [searched],
    });
  }
  const next = `choose one in skein.yaml, as in: preview: { directory: ${applications[0]!.directory} }, or list them under preview.processes`;
  const choices = applications.map(({ directory, command }) => `${directory}: ${command}`);
  throw new ProblemError({
    kind: 'missing',
    what: 'found several applications to preview',
    next,
    details: choices,
  });
}

/**
 * Takes the only one that the change touches, or else the only one that is not a site about the
 * product.
 */
function chooseFrontEnd(
  all: readonly ServerCommand[],
  changed: readonly string[],
): ServerCommand | undefined {
  const touched = all.filter(({ directory }) =>
    changed.some((path) => path.startsWith(`${directory}/`)),
  );
  const candidates = touched.length > 0 ? touched : all;
  const products = candidates.filter(({ directory }) => !SIDE_SITE.test(directory));
  return [candidates, products].find((list) => list.length === 1)?.[0];
}
