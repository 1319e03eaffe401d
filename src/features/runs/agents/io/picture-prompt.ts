/**
 * Tells an agent how to leave a picture of a page for the reviewer, in a repository whose tests can
 * drive a browser.
 */
import { lstatSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { work } from '../../contracts/index.ts';

const HOW_TO_LEAVE_A_PICTURE =
  'If your change alters how a page looks, leave a picture for the reviewer: have a browser test that the checks run save a ' +
  'screenshot of that page as a PNG file inside the repository, under a fixed name in a directory that git ignores, such as ' +
  'test-results/. Take it before the assertions, so that the test also takes it on the code without your change. The reviewer ' +
  'sees both side by side. Do not commit the picture.';

const BROWSER_TOOL = /playwright|cypress|puppeteer|selenium|webdriverio|capybara/i;
const MANIFESTS = [
  'package.json',
  'pyproject.toml',
  'requirements.txt',
  'requirements-dev.txt',
  'Gemfile',
];
const MANIFEST_BYTES_MAX = 1024 * 1024;

/**
 * Returns the paragraph for the prompt, or '' if neither a check nor a manifest beside one names a
 * browser tool.
 */
export function pictureInstructions({ workspace, task, checks = [] }: work.AgentPayload): string {
  if (task.goal !== null) return '';
  const commands = [...task.checks, ...checks.map(({ command }) => command)];
  const directories = new Set([
    '',
    task.directory ?? '',
    ...checks.map(({ directory }) => directory),
  ]);
  const manifests = [...directories].flatMap((directory) =>
    MANIFESTS.map((name) => join(workspace, directory, name)),
  );
  const hasBrowser =
    commands.some((command) => BROWSER_TOOL.test(command)) || manifests.some(namesBrowserTool);
  return hasBrowser ? HOW_TO_LEAVE_A_PICTURE : '';
}

/** An earlier attempt may have replaced the file with a link or a pipe. */
function namesBrowserTool(path: string): boolean {
  try {
    const file = lstatSync(path);
    return (
      file.isFile() &&
      file.size <= MANIFEST_BYTES_MAX &&
      BROWSER_TOOL.test(readFileSync(path, 'utf8'))
    );
  } catch {
    return false;
  }
}
