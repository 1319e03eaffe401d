import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { temporaryDirectory } from '../../../support/temporary.ts';

const SOURCE = new URL('../../../../src/', import.meta.url).href;

test('a reload evaluates the fleet file again, but not the running Skein that it imports by path', () => {
  const directory = temporaryDirectory('own-code');
  const file = join(directory, 'fleet.mjs');
  writeFileSync(file, `export { SkeinError } from '${SOURCE}core/kernel/index.ts';`);
  const script = `import { ProjectLoader } from '${SOURCE}surfaces/cli/fleet/loader/hooks.ts';
const loader = new ProjectLoader();
const first = await loader.import(process.argv[1], process.cwd());
const second = await loader.import(process.argv[1], process.cwd());
const watched = [...loader.localFiles];
console.log(JSON.stringify({ isReloaded: first !== second, isShared: first.SkeinError === second.SkeinError, watched }));`;
  const output = execFileSync(process.execPath, ['--input-type=module', '-e', script, file], {
    cwd: directory,
    encoding: 'utf8',
  });
  expect(JSON.parse(output)).toEqual({ isReloaded: true, isShared: true, watched: [file] });
});
