/** Lists the files of code that a Node process and its threads load. */
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

const HOOK = `require('node:module').registerHooks({
  load(url, context, next) {
    if (url.startsWith('file:')) require('node:fs').appendFileSync(__dirname + '/urls', url + '\\n');
    return next(url, context);
  },
});`;

export function loadedFiles(
  args: readonly string[],
  cwd: string,
  env: NodeJS.ProcessEnv,
): string[] {
  const scratch = mkdtempSync(join(tmpdir(), 'skein-loaded-'));
  try {
    writeFileSync(join(scratch, 'hook.cjs'), HOOK);
    execFileSync(process.execPath, ['--require', join(scratch, 'hook.cjs'), ...args], {
      cwd,
      env,
      stdio: 'pipe',
    });
    return [...new Set(readFileSync(join(scratch, 'urls'), 'utf8').trimEnd().split('\n'))];
  } finally {
    rmSync(scratch, { recursive: true });
  }
}
