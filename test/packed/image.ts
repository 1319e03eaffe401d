/** Builds deploy/Dockerfile as the manual says, with buildah, on a base made by debootstrap. */
import { execFile, spawnSync } from 'node:child_process';
import {
  appendFileSync,
  cpSync,
  existsSync,
  realpathSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { onTestFinished } from 'vitest';
import { temporaryDirectory } from '../support/temporary.ts';
import { npm, packInto } from './package.ts';

const DEBIAN = process.env.SKEIN_TEST_DEBIAN ?? '';
const hasDebian = DEBIAN !== '' && existsSync(join(DEBIAN, 'etc/debian_version'));
export const canBuildImage =
  process.getuid?.() === 0 && hasDebian && spawnSync('buildah', ['--version']).status === 0;

const run = async (program: string, ...args: string[]) =>
  (await promisify(execFile)(program, args)).stdout.trim();

/**
 * Builds `localhost/base`, and `localhost/desk` from a project with these files. Returns buildah
 * for the storage that has them.
 */
export async function buildImage(files: Record<string, string>) {
  const top = temporaryDirectory('image');
  const storage = [
    '--root',
    join(top, 'storage'),
    '--runroot',
    join(top, 'run'),
    '--storage-driver=overlay',
  ];
  const buildah = (...args: string[]) => run('buildah', ...storage, ...args);
  onTestFinished(async () => void (await buildah('rm', '--all')), 120_000);
  await buildBase(buildah);

  const project = temporaryDirectory('project');
  for (const [name, text] of Object.entries({
    'package.json': '{ "name": "desk", "type": "module" }',
    ...files,
  })) {
    writeFileSync(join(project, name), text);
  }
  const packages = [`./${await packInto(project)}`, 'pg', '@nats-io/transport-node'];
  await npm(project, ['install', '--prefer-offline', '--no-audit', ...packages]);
  cpSync(join(project, 'node_modules/skein/deploy'), join(project, 'deploy'), { recursive: true });

  const flags = [
    '--isolation=chroot',
    '--format=docker',
    '--pull-never',
    '--build-arg=NODE_IMAGE=localhost/base',
  ];
  await buildah(
    'build',
    '--quiet',
    ...flags,
    '-f',
    join(project, 'deploy/Dockerfile'),
    '-t',
    'localhost/desk',
    project,
  );
  return buildah;
}

/** The base has what the official image of Node has: Debian, Node, npm and the user 1000. */
async function buildBase(buildah) {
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
    // Of a registry behind a proxy.
    cpSync(process.env.NODE_EXTRA_CA_CERTS, join(root, 'etc/registry.crt'));
    await buildah('config', '--env', 'NODE_EXTRA_CA_CERTS=/etc/registry.crt', base);
  }
  await buildah('commit', '--quiet', '--rm', base, 'localhost/base');
}
