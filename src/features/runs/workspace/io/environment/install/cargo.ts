/**
 * Provides Rust crates for a checkout whose Cargo manifests differ from the user's. Cargo builds
 * exactly what the manifest and lock file specify, so the user's crate cache can be reused. Crates
 * are downloaded only if that cache lacks them, and then into a separate CARGO_HOME. An empty
 * result means that the checkout needs nothing extra.
 */
import { existsSync } from 'node:fs';
import { rm, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import {
  readCheckoutBytes,
  changedManifests,
  findManifests,
  parentDirectory,
  readCheckoutText,
} from './files.ts';
import { type Installer, type InstallContext, dependencyProblem } from './request.ts';
import {
  downloadProblem,
  userHome,
  runPackageManager,
  type PackageManagerCommand,
  type PackageManagerResult,
} from './run-installer.ts';
import { findInstallation, installOnce, installationKey } from './store.ts';

export const provideCargo: Installer = async (request) => {
  const { clone } = request;
  const manifests = findManifests(request, /(^|\/)Cargo\.(toml|lock)$/);
  const changed = await changedManifests(request, manifests);
  if (changed.length === 0) return {};
  const directories = [...new Set(manifests.map(parentDirectory))];
  const isBelow = (path: string, directory: string): boolean =>
    directory === '' || path.startsWith(`${directory}/`);
  // The outermost directories that have a Cargo manifest.
  const roots: string[] = [];
  for (const root of directories.filter(
    (each) => !directories.some((other) => other !== each && isBelow(each, other)),
  )) {
    const settings = await Promise.all(
      ['config.toml', 'config'].map((name) => readCheckoutText(clone, join(root, '.cargo', name))),
    );
    // Skip projects with vendored crates.
    if (!/^\s*(directory|local-registry)\s*=/m.test(settings.join('\n'))) roots.push(root);
  }
  const key = installationKey([
    'cargo',
    ...(await Promise.all(
      manifests.map(async (path) => `${path}\0${await readCheckoutText(clone, path)}`),
    )),
  ]);
  // Returns the result that makes the checkout use `directory` as its CARGO_HOME.
  const resultFor = (directory: string): Awaited<ReturnType<Installer>> => ({
    env: { CARGO_HOME: directory },
    directories: [directory],
  });
  // Reuse an earlier download for the same manifests.
  const known = await findInstallation(request, key);
  if (known !== null) return resultFor(known);

  const home = request.env.CARGO_HOME ?? join(userHome(request), '.cargo');
  // Try an offline fetch from the user's cache first. Download only if that fails for lack of
  // network access.
  for (const root of roots.filter((each) => changed.some((path) => isBelow(path, each)))) {
    const host = /^host: (\S+)/m.exec(
      (await runPackageManager(request, { argv: ['cargo', '-vV'], network: false })).stdout,
    )?.[1];
    // Cargo printed no host triple, so it is missing. The checks will report that.
    if (host === undefined) return {};
    const { ok, output } = await fetchCrates(request, root, {
      argv: ['--offline', '--target', host],
      caches: [home],
      network: false,
    });
    // Errors that have nothing to do with the cache are left for the checks to report.
    if (ok || !output.includes('offline')) continue;
    if (!request.online) {
      return { problem: dependencyProblem('needs-network', join(root, 'Cargo.toml'), output) };
    }
    // Download with the user's settings and logins. The links to the logins are removed before a
    // check can see the directory.
    const installation = await installOnce(request, key, async (directory) => {
      for (const name of ['config.toml', 'config', 'credentials.toml', 'credentials']) {
        if (existsSync(join(home, name))) await symlink(join(home, name), join(directory, name));
      }
      for (const each of roots) {
        const tool = {
          argv: ['--target', host],
          writable: [directory],
          caches: [home],
          env: { CARGO_HOME: directory },
        };
        const done = await fetchCrates(request, each, { ...tool, network: true, logins: true });
        if (!done.ok) return downloadProblem(join(each, 'Cargo.toml'), done, true);
      }
      for (const name of ['credentials.toml', 'credentials']) {
        await rm(join(directory, name), { force: true });
      }
      return null;
    });
    return installation.ok ? resultFor(installation.directory) : { problem: installation.problem };
  }
  return {};
};

/**
 * Runs `cargo fetch` from outside the checkout, whose .cargo/config.toml could name a program to
 * run. Restores the lock file afterwards.
 */
async function fetchCrates(
  request: InstallContext,
  root: string,
  tool: PackageManagerCommand,
): Promise<PackageManagerResult> {
  const lock = join(request.clone, root, 'Cargo.lock');
  const before = await readCheckoutBytes(request.clone, join(root, 'Cargo.lock'));
  const argv = [
    'cargo',
    'fetch',
    '--manifest-path',
    join(request.clone, root, 'Cargo.toml'),
    ...tool.argv,
  ];
  try {
    return await runPackageManager(request, {
      ...tool,
      argv,
      writable: [request.clone, ...(tool.writable ?? [])],
    });
  } finally {
    await (before === null ? rm(lock, { force: true }) : writeFile(lock, before));
  }
}
