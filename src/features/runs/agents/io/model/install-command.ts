/**
 * Builds the command that installs the model agent's packages beside Skein, where they are looked
 * up first. A plain `npm install` would leave `package.json`, a lock file and `node_modules` in the
 * user's repository, whatever its language.
 */
import { existsSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { shellWord } from '../../../../../core/kernel/shell-quote.ts';

/** `root` is the directory of Skein's package, and `project` that of the user's repository. */
export function installCommand(packages: readonly string[], root: string, project: string): string {
  const names = packages.join(' ');
  const [pnpmOwner, inPnpmStore] = root.split('/node_modules/.pnpm/');
  if (inPnpmStore !== undefined) return `pnpm add --dir ${shellWord(pnpmOwner!)} ${names}`;
  if (basename(dirname(root)) !== 'node_modules') {
    return `npm install --no-save --prefix ${shellWord(root)} ${names}`;
  }

  const owner = dirname(dirname(root));
  const isGlobal = basename(owner) === 'lib' && !existsSync(join(owner, 'package.json'));
  if (isGlobal) return `npm install --global --prefix ${shellWord(dirname(owner))} ${names}`;
  return owner === project
    ? `npm install ${names}`
    : `npm install --prefix ${shellWord(owner)} ${names}`;
}
