import { execFileSync, spawnSync } from 'node:child_process';
import * as fs from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { confiner } from '../../../../src/features/runs/workspace/confinement.ts';
import type { ActivityIo } from '../../../../src/runtime/embedded/activity.ts';
import { provideDependencies } from '../../../../src/features/runs/workspace/io/environment/tree-dependencies.ts';
import { releaseCheckout } from '../../../../src/features/runs/workspace/io/repository/checkout-pool.ts';
import { direct } from '../../../../src/runtime/embedded/exec.ts';
import { removeAll } from '../../../../src/runtime/embedded/paths.ts';
import { repositoryPlaces } from '../../../../src/runtime/embedded/places.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';

const hasPython = spawnSync('python3', ['-c', 'import venv']).status === 0;
const TRACKED = {
  'package.json': '{}',
  'package-lock.json': '{}',
  'packages/own/package.json': '{}',
  'packages/own/data': 'old',
};

/**
 * A text that starts with `-> ` makes a symbolic link; `$BASE` is the directory above the
 * repository.
 */
function machine(installed: Record<string, string>, tracked: Record<string, string> = TRACKED) {
  const base = temporaryDirectory('copies');
  onTestFinished(() => removeAll(base));
  const repository = join(base, 'user/repository');
  const write = (top: string, files: Record<string, string>) => {
    for (const [path, text] of Object.entries(files)) {
      fs.mkdirSync(dirname(join(top, path)), { recursive: true });
      if (text.startsWith('-> ')) {
        fs.symlinkSync(text.slice(3).replace('$BASE', dirname(repository)), join(top, path));
      } else {
        fs.writeFileSync(join(top, path), text.replace('$BASE', dirname(repository)), {
          mode: 0o755,
        });
      }
    }
  };
  write(repository, { ...tracked, ...installed });
  const places = repositoryPlaces(repository, { SKEIN_CACHE: join(base, 'the cache') });
  const io = confiner({ places })('test', repository, { exec: direct } as ActivityIo);
  const checkout = async (name: string) => {
    const clone = join(base, name);
    removeAll(clone);
    write(clone, { ...tracked, '.git/HEAD': '' });
    const { prepared } = places;
    await provideDependencies({
      clone,
      repository,
      prepared,
      sandbox: 'none',
      online: false,
      setup: null,
      exec: direct,
    });
    const run = async (script: string, env: Record<string, string> = {}) => {
      const { stdout, stderr } = await io.exec(['/bin/sh', '-ec', script], {
        cwd: clone,
        env: { PATH: process.env.PATH!, ...env },
        timeoutMs: 30_000,
        keepBytes: 10_000,
        outputBytesMax: 10_000,
        sandbox: { mode: 'none', writable: [clone], network: false },
      });
      return `${stdout.toString()}${stderr.toString()}`.trim();
    };
    const remove = () => {
      releaseCheckout(clone);
      removeAll(clone);
    };
    return {
      run,
      remove,
      inode: (path: string) => fs.statSync(join(clone, path), { bigint: true }),
    };
  };
  const listing = 'find . | sort; find . -type f -exec cksum {} + | sort';
  const users = () =>
    execFileSync('sh', ['-c', listing], { cwd: dirname(repository), encoding: 'utf8' });
  return {
    repository,
    write,
    checkout,
    users,
    sets: () => fs.readdirSync(join(places.prepared, 'copies')),
  };
}

const LAYOUTS: Record<string, [installed: Record<string, string>, path: string]> = {
  'a package': [{ 'node_modules/a/data': 'old' }, 'node_modules/a/data'],
  'a scoped package': [{ 'node_modules/@s/a/data': 'old' }, 'node_modules/@s/a/data'],
  'a launcher': [
    { 'node_modules/a/data': 'old', 'node_modules/.bin/a': '-> ../a/data' },
    'node_modules/.bin/a',
  ],
  'a generated client': [
    { 'node_modules/.prisma/client/data': 'old' },
    'node_modules/.prisma/client/data',
  ],
  "a workspace's own package": [
    { 'packages/own/node_modules/a/data': 'old' },
    'packages/own/node_modules/a/data',
  ],
  'a workspace behind a package': [
    { 'node_modules/a/data': '', 'node_modules/own': '-> ../packages/own' },
    'node_modules/a/../own/data',
  ],
  "pnpm's store": [
    {
      'node_modules/a': '-> .pnpm/a@1/node_modules/a',
      'node_modules/.pnpm/a@1/node_modules/a/data': '',
      'node_modules/.pnpm/a@1/node_modules/b': '-> ../../b@1/node_modules/b',
      'node_modules/.pnpm/b@1/node_modules/b/data': 'old',
    },
    'node_modules/a/../b/data',
  ],
  'npm link': [
    { '../library/data': 'old', 'node_modules/a': '-> ../../library' },
    'node_modules/a/data',
  ],
  'the dependency of a linked package': [
    {
      '../other/p/a/data': '',
      '../other/node_modules/b/data': 'old',
      'node_modules/a': '-> $BASE/other/p/a',
    },
    'node_modules/a/../../node_modules/b/data',
  ],
  'an absolute link in a package': [
    {
      'node_modules/a/data': '-> $BASE/repository/node_modules/b/data',
      'node_modules/b/data': 'old',
    },
    'node_modules/a/data',
  ],
  'a link to a file elsewhere': [
    { '../file': 'old', 'node_modules/a/data': '-> $BASE/file' },
    'node_modules/a/data',
  ],
  'a node_modules that is a link': [
    { '../modules/a/data': 'old', node_modules: '-> ../modules' },
    'node_modules/a/data',
  ],
};

describe('dependencies without a throwaway layer', () => {
  it.for(Object.keys(LAYOUTS))(
    'a write to %s reaches neither the user nor another checkout',
    async (name) => {
      const [installed, path] = LAYOUTS[name]!;
      const user = machine(installed);
      const before = user.users();
      const [first, second] = await Promise.all([user.checkout('1'), user.checkout('2')]);
      expect(await first.run(`cat ${path}; printf new >${path}; cat ${path}`)).toBe('oldnew');
      expect(await second.run(`cat ${path}`)).toBe('old');
      first.remove();
      expect(await (await user.checkout('3')).run(`cat ${path}`)).toBe('old');
      expect(user.users()).toBe(before);
    },
  );

  it('a later checkout reuses the private copy of node_modules, and only changed files are copied again', async () => {
    const names = [
      'kept',
      'edited',
      'removed',
      'added',
      'swapped',
      'locked',
      'updated',
      'uninstalled',
    ];
    const user = machine({
      ...Object.fromEntries(names.map((name) => [`node_modules/${name}/lib/data`, 'old'])),
      '../mine/data': 'mine',
    });
    const first = await user.checkout('1');
    const kept = first.inode('node_modules/kept/lib/data');
    const damage = `cd node_modules; cp -p edited/lib/data time; printf bad >edited/lib/data; touch -r time edited/lib/data
      rm -r removed/lib; touch added/lib/more; rm -r swapped/lib; ln -s '${user.repository}/../mine' swapped/lib; chmod 0 locked/lib`;
    expect(await first.run(damage)).toBe('');
    first.remove();
    user.write(user.repository, { 'node_modules/updated/lib/data': 'new' });
    removeAll(join(user.repository, 'node_modules/uninstalled'));
    const before = user.users();

    const second = await user.checkout('2');
    const found = await second.run(
      'cd -P node_modules/kept/..; for f in */lib/*; do echo $f $(cat $f); done',
    );
    const expected = ['added', 'edited', 'kept', 'locked', 'removed', 'swapped'].map(
      (name) => `${name}/lib/data old`,
    );
    expect(found.split('\n')).toEqual([...expected, 'updated/lib/data new']);
    expect(second.inode('node_modules/kept/lib/data')).toMatchObject({
      ino: kept.ino,
      ctimeNs: kept.ctimeNs,
    });
    expect(user.sets().length).toBe(1);
    expect(user.users()).toEqual(before);
  });

  it('a checkout that is recreated at the same path gets its private copy of the dependencies repaired', async () => {
    const user = machine({ 'node_modules/a/data': 'old' });
    await (await user.checkout('1')).run('echo bad >node_modules/a/data');
    expect(await (await user.checkout('1')).run('cat node_modules/a/data')).toBe('old');
    expect(user.sets()).toHaveLength(1);
  });

  it.skipIf(!hasPython).for(['.venv', '../activated', '.'])(
    'programs of the virtual environment %s write to a copy (needs python3)',
    async (place) => {
      const user = machine({});
      const venv = join(user.repository, place);
      execFileSync('python3', ['-m', 'venv', '--without-pip', venv]);
      const tool = `#!${venv}/bin/python\nimport site, os\np = site.getsitepackages()[0] + '/added'\nprint(os.path.exists(p))\nopen(p, 'w')\n`;
      user.write(venv, { 'bin/tool': tool });
      const before = user.users();
      const env = { PATH: `${venv}/bin:${process.env.PATH!}`, VIRTUAL_ENV: venv };
      const first = await user.checkout('1');
      expect(await first.run('tool; touch "$VIRTUAL_ENV/more"', env)).toBe('False');
      expect(await first.run('tool', env)).toBe('True');
      first.remove();
      expect(await (await user.checkout('2')).run('tool', env)).toBe('False');
      expect(user.users()).toBe(before);
    },
  );
});
