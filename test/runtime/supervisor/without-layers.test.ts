import { spawnSync } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { detectSandbox, sandboxed } from '../../../src/runtime/embedded/supervisor/sandbox.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

describe.skipIf((await detectSandbox()).mode !== 'full')(
  'a confined program (full) without overlays',
  () => {
    it('cannot change protected directories: writes to a small one are discarded, and writes to the others fail', async () => {
      const base = temporaryDirectory('no-layers', '/var/tmp');
      const [small, large, layer] = ['small', 'large', 'layer'].map((name) => join(base, name)) as [
        string,
        string,
        string,
      ];
      for (const directory of [small, large, layer]) {
        mkdirSync(directory);
        writeFileSync(join(directory, 'file'), 'old');
      }
      writeFileSync(join(large, 'data'), Buffer.alloc(21 * 1024 * 1024));
      const script =
        'for d in small large layer; do (printf new >$d/file) 2>/dev/null; cat $d/file; done';
      const sandbox = {
        mode: 'full',
        writable: [base],
        preserved: [small, large],
        layers: [layer],
        network: false,
      } as const;
      const wrapped = await sandboxed(['/bin/sh', '-c', script], base, sandbox, false);
      if (!wrapped.ok) throw new Error(wrapped.why);
      const { stdout } = spawnSync(wrapped.argv[0]!, wrapped.argv.slice(1), {
        stdio: ['ignore', 'pipe', 'inherit', 'pipe'],
      });
      expect(stdout.toString()).toBe('newoldold');
      expect(wrapped.release!()).toBe('');
      expect(readFileSync(join(small, 'file'), 'utf8')).toBe('old');
    });
  },
);
