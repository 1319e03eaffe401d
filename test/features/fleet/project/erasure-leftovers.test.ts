// Each process is killed at the moment at which it would rename or remove a temporary file.
import { execFile } from 'node:child_process';
import { mkdirSync, readFileSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { partitionDirectory } from '../../../../src/features/fleet/names.ts';
import { draftBeside } from '../../../../src/runtime/embedded/temporary-files.ts';
import { cli, expectVerified, filesWith, shop, visit } from '../erasure.ts';
import { newHome, opened } from '../running-fleets.ts';

const SOURCE = new URL('../../../../src/', import.meta.url).href;

/**
 * Runs `code` with the exports of a source file as `m`, until it calls a function of `node:fs` on a
 * matching file that exists.
 */
async function killAt(call, pattern, file, code) {
  const program = `import fs from 'node:fs';
    const die = () => process.kill(process.pid, 'SIGKILL');
    const real = fs.${call};
    fs.${call} = (path, ...rest) => (${pattern}.test(path) && fs.existsSync(path) ? die() : real(path, ...rest));
    (await import('node:module')).syncBuiltinESMExports();
    const m = await import('${SOURCE}${file}');
    ${code}`;
  const script = join(newHome(), 'killed.mjs');
  writeFileSync(script, program);
  const error = await new Promise((resolve) =>
    execFile(process.execPath, ['--conditions=skein-source', script], resolve),
  );
  expect(error?.signal, `${code}: ${error?.message}`).toBe('SIGKILL');
}

async function stoppedShop() {
  vi.stubEnv('TMPDIR', newHome()); // the erasures of other tests must not find these files
  onTestFinished(() => vi.unstubAllEnvs());
  const top = newHome();
  const home = join(top, 'state');
  const app = await opened(shop(), { home });
  await Promise.all([visit(app, 'ann', 'Quixobar'), visit(app, 'bob', 'Zanzubar')]);
  await app.close();
  return { top, home, flags: ['--home', home] };
}

it('an erasure removes the temporary files of killed processes', async () => {
  const place = await stoppedShop();
  const { top, home } = place;
  const [host, backup] = [partitionDirectory(home, 'shop', 0), join(newHome(), 'backup')];
  expect((await cli(place, 'backup', backup)).code).toBe(0);
  mkdirSync(join(top, 'exports'));
  const leave = async (...how) => {
    const before = filesWith(top, 'Quixobar');
    await killAt(...how);
    const left = filesWith(top, 'Quixobar').filter((path) => !before.includes(path));
    expect(left, how.at(-1)).not.toEqual([]);
    return left;
  };
  const options = `home: '${home}', passphrase: null, version: '1', replace: true`;
  await leave(
    'promises.link',
    /part$/,
    'operations/backup/backup.ts',
    `await m.backUp('${top}', { ${options}, file: '${top}/backup', onStep() {} })`,
  );
  await leave(
    'rmSync',
    /backup-\d+.hosts/,
    'operations/backup/backup.ts',
    `await m.backUp('${top}', { ${options}, file: '${newHome()}/backup', onStep() {} })`,
  );
  await leave(
    'rmSync',
    /^$/,
    'operations/backup/restore.ts',
    `await m.restore('${top}', { ${options}, file: '${backup}', onStep: (path) => path.startsWith('policy') && die() })`,
  );
  await leave(
    'promises.rename',
    /part$/,
    'entry/memory.ts',
    `const memory = await m.openMemory({ home: '${newHome()}' });
    await memory.learn({ text: 'Quixobar' });
    await memory.export('${top}/exports/all.jsonl')`,
  );
  await leave(
    'renameSync',
    /decisions/,
    'runtime/embedded/policy/files.ts',
    `new m.PolicyFiles('${home}').removeDecisions((line) => line.includes('Zanzubar'))`,
  );
  await leave(
    'promises.rename',
    /blobs/,
    'runtime/embedded/blobs.ts',
    `await m.fileBlobs('${host}/blobs').put('Quixobar')`,
  );
  await leave(
    'promises.rm',
    /requests/,
    'features/fleet/client/socket-request.ts',
    `await m.askSocket('${host}/store.db', 'fleet', 'Quixobar'.repeat(10_000))`,
  );
  const [pending] = await leave(
    'promises.rename',
    /pending/,
    'features/fleet/memory/fleet-memory-pending.ts',
    `await new m.PendingLearns('${home}', 'shop').put('${'a'.repeat(64)}', { text: 'Quixobar' })`,
  );
  truncateSync(pending, '{"text":"Quixobar'.length);
  // As earlier releases named it.
  writeFileSync(join(home, 'policy', 'decisions.jsonl.10026.part'), 'Quixobar');
  const inUse = draftBeside(join(newHome(), 'file'));
  writeFileSync(inUse.path, 'in use');

  expect(await cli(place, 'forget', '--user', 'ann')).toMatchObject({ code: 0, unreached: [] });
  expect(filesWith(top, 'Quixobar')).toEqual([]);
  expect(readFileSync(inUse.path, 'utf8')).toBe('in use');
  await expectVerified(place);

  mkdirSync(join(home, `backup-${process.pid}`));
  const unreached = [expect.stringContaining('a backup has a copy')];
  expect(await cli(place, 'forget', '--user', 'bob')).toMatchObject({ code: 1, unreached });
}, 180_000);

it("a memory's files are scrubbed after a crash between the erasure and the scrub", async () => {
  const { home } = await stoppedShop();
  await killAt(
    'rmSync',
    /^$/,
    'features/fleet/memory/fleet-memory.ts',
    `const { MemoryIndex } = await import('${SOURCE}features/memory/io/recall/memory-index.ts');
    MemoryIndex.prototype.scrub = die;
    await (await new m.FleetMemory('${home}', 'shop').open()).forgetUser('ann')`,
  );
  const app = await opened(shop(), { home });
  expect(await app.forgetUser('ann')).toMatchObject({ memories: 0, unreached: [] });
  expect(filesWith(home, 'Quixobar')).toEqual([]);
});
