/** Another machine, which is a second clone with a worker of its own; only `ssh` is left out. */
import { dirname, join } from 'node:path';
import { temporaryDirectory } from '../../support/temporary.ts';
import { git } from './repositories.ts';
import { BIN } from '../../support/cli.ts';

/**
 * The command by which the clone works for others; its agents find `WHERE=far` in their
 * environment.
 */
export function clone(of: string, before = ''): { readonly far: string; readonly machine: string } {
  const far = join(temporaryDirectory('far'), 'clone');
  git(of, 'clone', '-q', of, far);
  const node = `'${process.execPath}' '${BIN}'`;
  return {
    far,
    machine: `cd '${far}' && ${before} SKEIN_CACHE='${dirname(far)}/cache' WHERE=far exec ${node} worker --pass-env WHERE`,
  };
}
