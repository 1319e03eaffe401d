/**
 * What an agent reaches from its own network, on a developer's machine that has one neighbour
 * (test/fixtures/two-machines).
 */
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { describe, expect, it } from 'vitest';
import { BIN } from '../support/cli.ts';
import { temporaryDirectory } from '../support/temporary.ts';

const START = join(import.meta.dirname, '../fixtures/two-machines/start.sh');
const PATH = `${dirname(process.execPath)}:${process.env.PATH}:/usr/sbin`;
const has = (program) =>
  spawnSync('sh', ['-c', `command -v ${program}`], { env: { PATH } }).status === 0;
const canIsolate =
  process.getuid() === 0 &&
  has('curl') &&
  spawnSync('unshare', ['-mnpf', 'ip', 'link']).status === 0;

const RAW = `const socket = net.connect(7000, 'echo.test').on('error', () => {}); socket.end('hello').pipe(process.stdout)`;
const PROBES = {
  withProxy: 'curl -fsS http://registry.test:4873/',
  tunnelled: 'curl -fsSp http://registry.test:4873/',
  usualPort: "curl -fsS --noproxy '*' http://registry.test/",
  otherPort: `node -e "${RAW}"`,
  install: `mkdir /tmp/app && cd /tmp/app && npm install --silent --registry http://registry.test:4873 greeting && node -p 'require("greeting")'`,
  loopback: 'curl -fsS http://localhost:5432/',
  ownAddress: "curl -fsS --noproxy '*' http://10.77.0.1:5432/",
  ownUsualPort: "curl -fsS --noproxy '*' http://10.77.0.1/ || curl -fsS http://localhost/",
  throughProxy:
    "for host in localhost 10.77.0.1 0.0.0.0 '[::ffff:127.0.0.1]'; do curl -fsSp --noproxy '' http://$host:5432/; done",
  application: 'curl -fsS $SEARCH_URL',
  granted: 'curl -fsS http://localhost:6379/',
  model: 'curl -fsS $OPENAI_BASE_URL',
  ownServer: `node -e "const server = http.createServer((_, r) => r.end('own')).listen(5432, async () => { console.log(await (await fetch('http://localhost:5432')).text()); process.exit(); })"`,
  afterKill: 'pkill -9 node; curl -fsS http://registry.test:4873/',
};

/**
 * Runs one task whose agent tries every probe. Returns their outputs, and the lines that the
 * servers logged.
 */
function probe({ hide = '', user = 65534, nameServer = '10.77.0.2', env = {} }) {
  const top = temporaryDirectory('machines', '/var/tmp');
  const files = {
    'package/package.json': '{ "name": "greeting", "version": "1.0.0" }',
    'package/index.js': 'module.exports = "hello";',
    'home/.gitconfig': '[user]\nname = Test\nemail = test@example.invalid\n',
    'repository/skein.yaml': 'sandbox: { services: [6379] }\nchecks: [test -f skein.yaml]\n',
    'repository/agent.sh': Object.entries(PROBES)
      .map(([name, line]) => `echo "${name}=$( (${line}) 2>/dev/null)" >>results\n`)
      .join(''),
    visits: '',
  };
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(top, name)), { recursive: true });
    writeFileSync(join(top, name), text);
  }
  execFileSync('tar', ['czf', 'greeting-1.0.0.tgz', 'package'], { cwd: top });

  const script = `git init -q && git add -A && git commit -qm first
    node ${BIN} run -m Probe --agent 'sh agent.sh' --pass-env OPENAI_BASE_URL --pass-env SEARCH_URL --evidence off >&2
    git show skein/1:results`;
  const addresses = {
    OPENAI_BASE_URL: 'http://127.0.0.1:8099/v1',
    SEARCH_URL: 'http://localhost:9200',
  };
  const machine = {
    PATH,
    HOME: join(top, 'home'),
    HIDE: hide,
    USER_ID: String(user),
    NAME_SERVER: nameServer,
  };
  const { status, stdout, stderr } = spawnSync(START, [top, 'sh', '-ec', script], {
    encoding: 'utf8',
    env: { ...machine, ...addresses, ...env },
  });
  expect(status, stderr).toBe(0);
  const results = Object.fromEntries(
    stdout
      .trim()
      .split('\n')
      .map((line) => line.split('=')),
  );
  return { results, visits: new Set(readFileSync(join(top, 'visits'), 'utf8').trim().split('\n')) };
}

const REFUSED = {
  loopback: '',
  ownAddress: '',
  ownUsualPort: '',
  throughProxy: '',
  application: '',
};
const EVERYWHERE = {
  withProxy: 'other',
  tunnelled: 'other',
  install: 'hello',
  afterKill: 'other',
  ownServer: 'own',
};
const ALLOWED = { ...EVERYWHERE, granted: 'developer', model: 'developer' };

describe.skipIf(!canIsolate)('between two machines, an agent', { timeout: 180_000 }, () => {
  it.for([
    ['nftables', 'nft', { hide: 'iptables' }, 'other', 'other'],
    [
      'nftables as root, and a local resolver',
      'nft',
      { user: 0, nameServer: '127.0.0.53' },
      'other',
      'other',
    ],
    ['iptables', 'iptables', { hide: 'nft' }, 'other', 'other'],
    ['only ip', 'ip', { hide: 'nft iptables', nameServer: '127.0.0.53' }, 'other', ''],
    ['only Perl', 'perl', { hide: 'ip ifconfig busybox bwrap' }, '', ''],
    ['bubblewrap', 'bwrap', { env: { SKEIN_SANDBOX_BACKEND: 'bwrap' } }, '', ''],
  ])(
    "reaches the other one and none of the developer's servers, with %s",
    ([, tool, machine, usualPort, otherPort], { skip }) => {
      skip(!has(tool));
      const { results, visits } = probe(machine);
      expect(results).toEqual({ ...ALLOWED, ...REFUSED, usualPort, otherPort });
      expect([...visits].filter((line) => line.startsWith('developer')).toSorted()).toEqual([
        'developer 6379',
        'developer 8099',
      ]);
    },
  );

  it.for([
    ['other', 'proxy.test'],
    ['developer', 'localhost'],
  ])("uses the user's proxy on the %s machine", ([machine, host]) => {
    const { visits } = probe({
      hide: 'nft iptables',
      env: { http_proxy: `http://ann:pw@${host}:3128` },
    });
    expect(visits).toContain(`${machine} proxy http://registry.test:4873/ Basic YW5uOnB3`);
    expect(visits).toContain(`${machine} proxy registry.test:4873 Basic YW5uOnB3`);
  });
});
