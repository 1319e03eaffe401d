/** What the full sandbox promises, for one back end and one user. */
import { once } from 'node:events';
import { existsSync, mkdirSync, readdirSync, renameSync, symlinkSync } from 'node:fs';
import { createServer } from 'node:net';
import { spawn } from 'node:child_process';
import { DatabaseSync } from 'node:sqlite';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { repositoryPlaces } from '../../../src/runtime/embedded/places.ts';
import { until } from '../../support/poll.ts';
import { confinedMachine } from './confined-machine.ts';

const ok = (out: string) => ({ code: 0, out, err: '' });
const SECRETS = [
  'home/.ssh/id_ed25519',
  'home/.aws/credentials',
  'home/.netrc',
  'home/.config/gh/hosts.yml',
  'home/.codex/auth.json',
  'home/.npmrc',
  'home/.skein-risk.pem',
  'repo/.skein/operator.seed',
  'repo/.skein/runs/1/host.key',
  'repo/.git/git-crypt/keys/default',
  'repo/.env',
  'repo/packages/a b/.env.local',
  'repo/local/deep/.env',
];
const SEEN = 'cd $BASE; grep -rls "dummy PRIVATE KEY token" home repo cache | LC_ALL=C sort';
const waitFor = (file: string) => `until [ -e ${file} ]; do sleep 0.02; done`;
/** Prints what each address answers to "hi" once the client has closed its half, or "no". */
const connectScript = (...addresses: object[]) =>
  `'${process.execPath}' -e 'for (const to of ${JSON.stringify(addresses)}) await new Promise((done) => { let text = "";
    net.connect(to).end("hi").on("data", (d) => text += d).on("error", () => {}).on("close", () => done(console.log(text || "no"))) })' --input-type=module`;

async function listening(address: object) {
  const server = createServer({ allowHalfOpen: true }, (socket) => {
    let text = '';
    socket
      .on('data', (data) => (text += data.toString()))
      .on('end', () => socket.end(`${text} back`));
  }).listen(address);
  await once(server, 'listening');
  onTestFinished(() => void server.close());
  return (server.address() as { port: number }).port;
}

export function confinementSuite(backend: string, nobody: boolean) {
  let machine: ReturnType<typeof confinedMachine>;
  beforeAll(async () => {
    machine = confinedMachine(backend, nobody);
    machine.write({
      ...Object.fromEntries(SECRETS.map((name) => [name, 'dummy PRIVATE KEY token\n'])),
      'home/.npmrc':
        'registry=https://npm.example.invalid/\n//npm.example.invalid/:_authToken=dummy PRIVATE KEY token\n',
      'home/.yarnrc': 'plain\n',
      'repo/.gitignore': '.env\n.env.local\nnode_modules\nlocal\n.venv\n',
      'repo/.env.example': 'example\n',
      'repo/go.mod': 'module tiny\n',
      'repo/package.json': '{}',
      'repo/packages/a b/package.json': '{}',
    });
    machine.git('add', '.gitignore', '.env.example', 'go.mod', 'package.json', 'packages');
    await machine.run('true');
  }, 60_000);
  afterAll(() => machine.close());

  it('finds no key, credential or ignored .env file, with or without a writable home', async () => {
    expect(await machine.run(SEEN)).toEqual(ok(''));
    expect(await machine.run(SEEN, { sandbox: { home: machine.path('home') } })).toEqual(ok(''));
    const named = `cat ${machine.path('home/.aws/credentials')} 2>/dev/null; cat $REPO/.env.example ~/.yarnrc $npm_config_userconfig`;
    expect(await machine.run(named)).toEqual(
      ok('example\nplain\nregistry=https://npm.example.invalid/\n'),
    );
  });

  it('reads exactly the secrets that the user or the caller names', async () => {
    const wish = {
      access: { read: ['~/.aws', '.env', '~/.config'] },
      sandbox: { readable: [machine.path('home/.npmrc')], writable: [machine.path('home/.codex')] },
    };
    const seen = [
      'home/.aws/credentials',
      'home/.codex/auth.json',
      'home/.config/gh/hosts.yml',
      'home/.npmrc',
      'repo/.env',
    ];
    expect(await machine.run(SEEN, wish)).toEqual(ok(`${seen.join('\n')}\n`));
    const one = await machine.run('ls $REPO/.skein', { access: { read: ['.', '.skein/runs'] } });
    expect(one).toEqual(ok('runs\n'));
  });

  it('keeps writes to linked dependencies private', async () => {
    const installed = repositoryPlaces(machine.path('repo'), {
      SKEIN_CACHE: machine.path('cache'),
    }).prepared.slice(machine.path('').length + 1);
    const directories = [
      'repo/node_modules/.pnpm/x',
      'repo/packages/a b/node_modules/y',
      'repo/.venv',
      `${installed}/installed/k`,
      'home/.npm',
    ];
    machine.write({
      ...Object.fromEntries(directories.map((name) => [`${name}/file`, 'old\n'])),
      'repo/.venv/pyvenv.cfg': '',
    });
    const each = (line: string) =>
      `set -e; cd $BASE; for d in ${directories.map((name) => `'${name}'`).join(' ')}; do ${line}; done`;
    expect(await machine.run(each('echo new >>"$d/file"; cat "$d/file"'))).toEqual(
      ok('old\nnew\n'.repeat(5)),
    );
    expect(await machine.run(each('cat "$d/file"'))).toEqual(ok('old\n'.repeat(5)));
    expect((await machine.run('touch $REPO/other')).err).toContain('Read-only file system');
  });

  it("can write to the store that the user's pnpm packages came from", async () => {
    const store = machine.path('pnpm store');
    machine.write({
      'pnpm store/v10/index': 'old\n',
      'repo/node_modules/.modules.yaml': `storeDir: ${store}/v10\n`,
    });
    expect(
      await machine.run('cd "$npm_config_store_dir/v10"; echo new >>index; cat index'),
    ).toEqual(ok('old\nnew\n'));
    expect(machine.read('pnpm store/v10/index')).toBe('old\n');
  });

  it('reads the build caches of the user and of the baseline checks, but cannot change either', async () => {
    const [users, baselines, attempts] = ['a', 'b', 'c'].map(
      (digit) => `${digit}${digit}/${digit.repeat(64)}-d`,
    );
    const add = (name: string) =>
      `mkdir -p $GOCACHE/${name.slice(0, 2)} && echo good >$GOCACHE/${name}`;
    // The user has no cache yet.
    expect(await machine.run(add(baselines!), { baseline: true })).toEqual(ok(''));
    machine.write({ [`home/.cache/go-build/${users}`]: 'good\n' });
    const poison = `${add(attempts!)}; cd $GOCACHE; cat */*-d; for f in */*-d; do echo bad >$f; done`;
    expect(await machine.run(poison)).toEqual(ok('good\n'.repeat(3)));
    expect(
      await machine.run('cat $GOCACHE/*/*-d', { sandbox: { home: machine.path('home') } }),
    ).toEqual(ok('good\n'.repeat(2)));
    expect(readdirSync(machine.path('home/.cache/go-build'))).toEqual(['aa']);
    const passed = { GOCACHE: machine.path('elsewhere') };
    expect(await machine.run('echo $GOCACHE; touch $GOCACHE/x', { passed })).toEqual(
      ok(`${passed.GOCACHE}\n`),
    );
    expect(readdirSync(passed.GOCACHE)).toEqual([]);
  });

  it('reaches the named ports and sockets and no others', async () => {
    const [named, other] = [
      await listening({ port: 0, host: '127.0.0.1' }),
      await listening({ port: 0, host: '127.0.0.1' }),
    ];
    const sockets = ['named.sock', 'home/named.sock', 'other.sock', 'home/other.sock'].map(
      (name) => ({
        path: machine.path(name),
      }),
    );
    await Promise.all(sockets.map((socket) => listening(socket)));
    const script = connectScript(
      { port: named, host: '127.0.0.1' },
      { port: other, host: '127.0.0.1' },
      ...sockets,
    );
    const access = { services: [`localhost:${named}`, sockets[0]!.path, '~/named.sock'] };
    const result = await machine.run(script, { access, sandbox: { home: machine.path('home') } });
    expect(result).toEqual(ok('hi back\nno\nhi back\nhi back\nno\nno\n'));
  });

  it('reaches a named port over IPv6 too', async ({ skip }) => {
    const port = await listening({ port: 0, host: '::1' }).catch(() => skip('no IPv6 loopback'));
    const script = connectScript({ port, host: '::1' }, { port, host: '127.0.0.1' });
    expect(await machine.run(script, { access: { services: [String(port)] } })).toEqual(
      ok('hi back\nhi back\n'),
    );
  });

  it('does not find a socket that was bound with a relative name', async () => {
    const serve = 'net.createServer().listen("relative.sock", () => console.log())';
    const server = spawn(process.execPath, ['-e', serve], {
      cwd: machine.path(''),
      ...(nobody ? { uid: 65_534, gid: 65_534 } : {}),
    });
    onTestFinished(() => void server.kill());
    await once(server.stdout, 'data');
    expect(await machine.run('test -S $BASE/relative.sock || echo covered')).toEqual(
      ok('covered\n'),
    );
  });

  it('receives the requested signal and a grace period for its final output', async () => {
    const script =
      'trap "sleep 0.05; echo INT; exit 3" INT; trap "sleep 0.05; echo TERM; exit 4" TERM; echo stop me; sleep 50 & wait';
    expect(await machine.run(script, { options: { stopSignal: 'SIGINT' } })).toMatchObject({
      code: 3,
      out: 'stop me\nINT\n',
    });
    expect(await machine.run(script)).toMatchObject({ code: 4, out: 'stop me\nTERM\n' });
  });

  const state = (name: string, ...preserved: string[]) => ({
    sandbox: {
      writable: [machine.path(name)],
      preserved: preserved.map((path) => machine.path(`${name}/${path}`)),
    },
  });

  it('can write to protected (preserved) settings paths, but those writes are discarded when it exits', async () => {
    const kept = ['settings.json', 'hooks/start', 'plugins/list.json', 'target/config'].map(
      (name) => `home/a/${name}`,
    );
    machine.write({
      ...Object.fromEntries(kept.map((name) => [name, 'old\n'])),
      'home/a.json': 'old\n',
    });
    symlinkSync('target/config', machine.path('home/a/linked'));
    const { sandbox } = state(
      'home/a',
      'settings.json',
      'hooks',
      'plugins/list.json',
      'linked',
      'new.json',
      'commands',
      'x/y/z',
    );
    for (const list of [sandbox.writable, sandbox.preserved]) {
      list.push(machine.path('home/a.json'));
    }
    const script = `set -e; cd ~/a; cat settings.json hooks/start linked ../a.json
      for f in settings.json hooks/start hooks/new plugins/list.json linked target/config new.json x/y/z; do
        echo bad >$f; echo bad >$f.tmp; mv $f.tmp $f; done
      echo bad >../a.json; mkdir commands; echo bad >commands/run; cat settings.json; echo kept >plugins/other
      for d in plugins hooks x ../a; do if mv $d $d.old 2>/dev/null; then echo moved $d; fi; done`;
    expect(await machine.run(script, { sandbox })).toEqual(ok('old\nold\nold\nold\nbad\n'));
    for (const name of [...kept, 'home/a.json', 'home/a/linked']) {
      expect(machine.read(name)).toBe('old\n');
    }
    for (const name of ['new.json', 'commands', 'x/y/z', 'hooks/new']) {
      expect(existsSync(machine.path(`home/a/${name}`))).toBe(false);
    }
    expect(machine.read('home/a/plugins/other')).toBe('kept\n');
  });

  it('has all its writes to a protected (preserved) directory discarded, also below a writable home', async () => {
    machine.write({ 'home/whole/config': 'old\n' });
    const whole = [machine.path('home/whole')];
    for (const home of [{}, { home: machine.path('home') }]) {
      const sandbox = { writable: whole, preserved: whole, ...home };
      expect(
        await machine.run('cd ~/whole; cat config; echo bad >config; touch new', { sandbox }),
      ).toEqual(ok('old\n'));
    }
    expect(readdirSync(whole[0]!)).toEqual(['config']);
    expect(machine.read('home/whole/config')).toBe('old\n');
  });

  it('keeps its writes to its own state directory, outside the protected (preserved) settings paths', async () => {
    machine.write({
      'home/b/history': '1\n',
      'home/b/login': 'old\n',
      'home/b/stale': '',
      'home/b/sessions/1': '',
    });
    const script = `set -e; cd ~/b; echo 2 >>history; echo new >l.tmp; mv l.tmp login; rm stale; echo 2 >sessions/2
      mkdir -p fresh/deep; echo 3 >fresh/deep/file; ln -s settings.json link`;
    expect(await machine.run(script, state('home/b', 'settings.json'))).toEqual(ok(''));
    expect(readdirSync(machine.path('home/b')).toSorted()).toEqual([
      'fresh',
      'history',
      'login',
      'sessions',
    ]);
    const read = ['history', 'login', 'sessions/2', 'fresh/deep/file'].map((name) =>
      machine.read(`home/b/${name}`),
    );
    expect(read).toEqual(['1\n2\n', 'new\n', '2\n', '3\n']);
    expect(readdirSync(machine.path('cache/sandbox/views'))).toEqual([]);
  });

  it("shares a login but no settings with a concurrent agent, and keeps the user's own edit", async () => {
    machine.write({ 'home/c/login': 'old\n', 'home/c/settings.json': 'old\n' });
    mkdirSync(machine.path('home/c/sync'));
    const wish = state('home/c', 'settings.json');
    const first = machine.run(
      `cd ~/c; touch sync/first; until grep -q new login; do sleep 0.02; done; cat settings.json; touch sync/seen`,
      wish,
    );
    const script = `cd ~/c; ${waitFor('sync/edited')}; echo bad >settings.json; echo new >t; mv t login; ${waitFor('sync/seen')}`;
    const second = machine.run(`touch ~/c/sync/second; ${script}`, wish);
    await until(() => readdirSync(machine.path('home/c/sync')).length === 2, {
      what: 'both run',
      timeout: 25_000,
    });
    machine.write({ 'home/edit': 'mine\n' });
    renameSync(machine.path('home/edit'), machine.path('home/c/settings.json'));
    machine.write({ 'home/c/sync/edited': '' });
    expect(await Promise.all([first, second])).toEqual([ok('old\n'), ok('')]);
    expect(machine.read('home/c/settings.json') + machine.read('home/c/login')).toBe('mine\nnew\n');
  });

  it('shares a SQLite database with a concurrent agent', async () => {
    mkdirSync(machine.path('home/d/sync'), { recursive: true });
    const wish = state('home/d', 'config.toml');
    const open = 'const db = new sqlite.DatabaseSync("state.sqlite", { timeout: 20000 })';
    const node = (code: string) =>
      `cd ~/d; '${process.execPath}' --no-warnings -e 'const sqlite = require("node:sqlite"); ${open}; ${code}'`;
    expect(
      await machine.run(node('db.exec("pragma journal_mode = wal; create table t (n)")'), wish),
    ).toEqual(ok(''));
    const insert = node(
      'db.exec("insert into t values (1)"); while (db.prepare("select count(*) c from t").get().c < 2) child_process.execSync("sleep 0.02")',
    );
    expect(await Promise.all([machine.run(insert, wish), machine.run(insert, wish)])).toEqual([
      ok(''),
      ok(''),
    ]);
    const db = new DatabaseSync(machine.path('home/d/state.sqlite'));
    expect(db.prepare('select count(*) c from t').get()!.c).toBe(2);
    db.close();
  });
}
