import { spawnSync } from 'node:child_process';
import { mkdirSync, realpathSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { PINNED_NODE } from '../../tools/provide-node.mjs';
import { temporaryDirectory } from '../support/temporary.ts';

/**
 * The installed program has a missing interpreter, as a glibc build has on Alpine, or prints the
 * pinned version.
 */
function provide(program, ownVersion) {
  const cwd = temporaryDirectory('node');
  mkdirSync(join(cwd, 'node_modules/.bin'), { recursive: true });
  const script = `
    const { provideNode } = await import(${JSON.stringify(join(import.meta.dirname, '../../tools/provide-node.mjs'))});
    provideNode((prefix, ...args) => {
      const bin = prefix + '/node_modules/' + args.at(-1).split('@')[0] + '/bin';
      fs.mkdirSync(bin, { recursive: true });
      fs.writeFileSync(bin + '/node', ${JSON.stringify(program)}, { mode: 0o755 });
    }, '${ownVersion}');`;
  const { status, stderr } = spawnSync(
    process.execPath,
    ['--input-type=module', '-e', `import fs from 'node:fs'; ${script}`],
    {
      cwd,
      encoding: 'utf8',
    },
  );
  return { status, stderr, node: () => realpathSync(join(cwd, 'node_modules/.bin/node')) };
}

it('links the pinned Node if it runs', () => {
  expect(provide(`#!/bin/sh\necho v${PINNED_NODE}\n`, '20.0.0').node()).toContain('.toolchain');
});

it("links the machine's Node if the pinned one does not run", () => {
  expect(provide('#!/lib/missing-loader\n', '22.18.0').node()).toBe(realpathSync(process.execPath));
});

it("refuses if the machine's Node is too old as well", () => {
  expect(provide('#!/lib/missing-loader\n', '22.17.1')).toMatchObject({
    status: 1,
    stderr: expect.stringContaining('22.18 or newer'),
  });
});
