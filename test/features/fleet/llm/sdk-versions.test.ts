/**
 * The adapter beside other releases of the AI SDK than the development dependency. `.ci/tools.sh`
 * installs them.
 */
import { execFile } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, symlinkSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';
import { newHome } from '../running-fleets.ts';

const SDKS = join(process.env.XDG_CACHE_HOME ?? join(homedir(), '.cache'), 'skein-ci-ai-sdks');
const CHECKOUT = join(import.meta.dirname, '../../../..');
const MARKED = 'On Mon […]\n\nOn Friday.';

for (const [version, reworded] of Object.entries({
  '7.0.0': MARKED,
  '7.0.15': MARKED,
  '7.1.5': 'On Friday.',
})) {
  it.skipIf(!existsSync(join(SDKS, version, 'ready')))(
    `a page gets approvals and retries with the installed ai ${version}`,
    async () => {
      // Skein loads the SDK that is nearest to its own files, so they are copied.
      const root = newHome();
      const cwd = join(root, 'project');
      mkdirSync(cwd);
      symlinkSync(join(CHECKOUT, 'node_modules'), join(root, 'node_modules'));
      symlinkSync(join(SDKS, version, 'node_modules'), join(cwd, 'node_modules'));
      for (const path of ['dist', 'package.json']) {
        cpSync(join(CHECKOUT, path), join(cwd, path), { recursive: true });
      }
      cpSync(join(import.meta.dirname, 'sdk-version-page.ts'), join(cwd, 'main.ts'));
      const { stdout } = await promisify(execFile)(process.execPath, ['main.ts'], {
        cwd,
        timeout: 60_000,
      });
      expect(JSON.parse(stdout)).toEqual({
        streamText: ['Found.', 45],
        limited: 'Friday.',
        repeated: 'On Friday.',
        reworded,
        approved: '<output-available>Done.',
        rejected: '<output-denied>Sorry.',
        browser: '<output-available>Leeds.',
        deployed: '<output-error>Sorry.',
      });
    },
  );
}
