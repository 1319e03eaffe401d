/** Builds deploy/Dockerfile with buildah on a base made by debootstrap, and runs a fleet and a coding task in the image. */
import { execFile, spawnSync } from 'node:child_process';
import { appendFileSync, cpSync, existsSync, realpathSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { expect, it, onTestFinished } from 'vitest';
import { freePort } from '../runtime/nats/server.ts';
import { temporaryDirectory } from '../support/temporary.ts';
import { npm, packInto } from './package.ts';

const DEBIAN = process.env.SKEIN_TEST_DEBIAN ?? '';
const canBuild = process.getuid?.() === 0 && existsSync(join(DEBIAN, 'etc/debian_version')) && DEBIAN !== '';
const hasBuildah = spawnSync('buildah', ['--version']).status === 0;
const run = async (program: string, ...args: string[]) => (await promisify(execFile)(program, args)).stdout.trim();
const SECRETS = ['server.pem', 'skein.dump', 'project.backup', 'ci.token', '.env'];

const FLEET = (port: number, command: string) => `set -e
${command.replace('0.0.0.0:9464', `127.0.0.1:${port}`)} > /tmp/log 2>&1 &
for _ in $(seq 600); do ! grep -q '"event":"started"' /tmp/log || break; kill -0 $! || { cat /tmp/log >&2; exit 1; }; sleep 0.2; done
node -e "fetch('http://127.0.0.1:${port}/readyz').then(({ status }) => console.log('ready', status))"
skein send greet '{"name":"Ada"}' --wait
kill -TERM $!; wait $!
skein verify`;
const TASK = `set -e
git init -q /tmp/project; cd /tmp/project; unset SKEIN_HOME
git config user.name Test; git config user.email test@example.org
echo teh > word
printf '%s\\n' 'checks: [test -s word]' 'agents: { fixer: { command: "sed -i s/teh/the/ word" } }' > skein.yaml
git add .; git commit -qm 'Add a word'
skein run -m 'Correct the typo' --agent fixer --no-sandbox >&2; skein land >&2; cat word`;

it.skipIf(!canBuild || !hasBuildah)(
  'the image, built with buildah, runs a fleet and a coding task',
  async () => {
    const top = temporaryDirectory('image');
    const storage = ['--root', join(top, 'storage'), '--runroot', join(top, 'run'), '--storage-driver=overlay'];
    const buildah = (...args: string[]) => run('buildah', ...storage, ...args);
    onTestFinished(async () => void (await buildah('rm', '--all')), 120_000);

    // The base has what the official image of Node has: Debian, Node, npm and the user 1000.
    const base = await buildah('from', 'scratch');
    const root = await buildah('mount', base);
    await run('cp', '-a', `${DEBIAN}/.`, root);
    cpSync(process.execPath, join(root, 'usr/local/bin/node'));
    const npmPackage = dirname(dirname(realpathSync(await run('which', 'npm'))));
    await run('cp', '-a', npmPackage, join(root, 'usr/local/lib/npm'));
    symlinkSync('../lib/npm/bin/npm-cli.js', join(root, 'usr/local/bin/npm'));
    appendFileSync(join(root, 'etc/passwd'), 'node:x:1000:1000::/nonexistent:/bin/bash\n');
    await buildah('config', '--env', 'PATH=/usr/local/bin:/usr/bin:/usr/sbin:/bin:/sbin', base);
    if (process.env.NODE_EXTRA_CA_CERTS !== undefined) {
      cpSync(process.env.NODE_EXTRA_CA_CERTS, join(root, 'etc/registry.crt')); // of a registry behind a proxy
      await buildah('config', '--env', 'NODE_EXTRA_CA_CERTS=/etc/registry.crt', base);
    }
    await buildah('commit', '--quiet', '--rm', base, 'localhost/base');

    // The guide's steps.
    const project = join(top, 'project');
    cpSync(fileURLToPath(new URL('../../examples/hello/fleet.ts', import.meta.url)), join(project, 'fleet.ts'));
    writeFileSync(join(project, 'package.json'), '{ "name": "desk", "type": "module" }');
    for (const name of SECRETS) writeFileSync(join(project, name), 'SECRET=1');
    await npm(project, [
      'install',
      '--prefer-offline',
      '--no-audit',
      `./${await packInto(project)}`,
      'pg',
      '@nats-io/transport-node',
    ]);
    cpSync(join(project, 'node_modules/skein/deploy'), join(project, 'deploy'), { recursive: true });
    const flags = ['--isolation=chroot', '--format=docker', '--pull-never', '--build-arg=NODE_IMAGE=localhost/base'];
    await buildah('build', '--quiet', ...flags, '-f', join(project, 'deploy/Dockerfile'), '-t', 'localhost/desk', project);

    const container = await buildah('from', '--pull-never', 'localhost/desk');
    const { Entrypoint, Cmd } = JSON.parse(await buildah('inspect', container)).Docker.config;
    const shell = (script: string) => buildah('run', '--isolation=chroot', container, '--', 'bash', '-c', script);
    const [user, ...files] = (await shell('id -u; ls -A')).split('\n');
    expect(user).toBe('1000');
    expect(files.filter((name) => SECRETS.includes(name))).toEqual([]);
    expect(await shell(FLEET(await freePort(), [...Entrypoint, ...Cmd].join(' ')))).toMatch(/ready 200.*Hello, Ada!/s);
    expect(await shell(TASK)).toBe('the');
  },
  1_800_000,
);
