/**
 * Provides Maven dependencies for a checkout whose POMs differ from the user's. Maven uses exactly
 * the versions in the POMs, so the user's local repository (`~/.m2`) can be reused. Dependencies
 * are downloaded only if it lacks them, and then into a separate local repository. An empty result
 * means that the checkout needs nothing extra.
 */
import { existsSync } from 'node:fs';
import { cp, mkdir, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { createShortTemp } from '../../../../../../runtime/embedded/short-temp.ts';
import { removeAll, within } from '../../../../../../runtime/embedded/paths.ts';
import { mavenRepository } from '../jvm-options.ts';
import { changedManifests, findManifests, parentDirectory, readCheckoutText } from './files.ts';
import { type Installer, type InstallContext, dependencyProblem } from './request.ts';
import {
  downloadProblem,
  userHome,
  runPackageManager,
  type PackageManagerCommand,
  type PackageManagerResult,
} from './run-installer.ts';
import { findInstallation, installOnce, installationKey } from './store.ts';

// Matches Maven's error for a dependency that is not cached. It is not anchored, because Maven
// starts its output with an escape sequence, even in batch mode.
const NOT_CACHED = /\[ERROR\].* in offline mode.*/;
const NOT_RESOLVED =
  /\[ERROR\].*(?:could not be resolved|Could not (?:resolve|find|transfer)|Non-resolvable).*/;

/**
 * The keys (hashes of the POMs) for which the user's local repository has every dependency.
 * Remembered, because finding that out takes a compilation.
 */
const satisfied = new Set<string>();

export const provideMaven: Installer = async (request) => {
  const { clone } = request;
  const poms = findManifests(request, /(^|\/)pom\.xml$/).filter(
    (path) => !/(^|\/)src\//.test(path),
  );
  const [changed] = await changedManifests(request, poms);
  if (changed === undefined) return {};
  const key = installationKey([
    'maven',
    ...(await Promise.all(
      poms.map(async (path) => `${path}\0${await readCheckoutText(clone, path)}`),
    )),
  ]);
  const resultFor = (directory: string): Awaited<ReturnType<Installer>> => ({
    env: { MAVEN_OPTS: `-Dmaven.repo.local=${directory}` },
    directories: [directory],
  });
  if (satisfied.has(key)) return {};
  const known = await findInstallation(request, key);
  if (known !== null) return resultFor(known);

  const directories = poms.map(parentDirectory);
  // The outermost directories with a POM. Their builds cover the nested modules.
  const roots = directories.filter(
    (one) => !directories.some((top) => top !== one && (top === '' || one.startsWith(`${top}/`))),
  );
  const home = join(userHome(request), '.m2');
  // Build offline to see whether a dependency is missing. The checks report any other error
  // themselves.
  const moved = mavenRepository(request.env, request.repository);
  const offline = ['--offline', ...(moved === null ? [] : [`-Dmaven.repo.local=${moved}`])];
  const caches =
    moved === null || within(moved, home) || !existsSync(moved) ? [home] : [home, moved];
  const missing = await resolveDependencies(
    request,
    roots,
    offline,
    { caches, network: false },
    NOT_CACHED,
  );
  if (missing === null) {
    satisfied.add(key);
    return {};
  }
  if (!request.online) {
    return { problem: dependencyProblem('needs-network', changed, missing.output) };
  }
  const installation = await installOnce(request, key, async (directory) => {
    const tool = { writable: [directory], caches: [home], network: true };
    const failed = await resolveDependencies(
      request,
      roots,
      [`-Dmaven.repo.local=${directory}`],
      tool,
      NOT_RESOLVED,
    );
    return failed === null ? null : downloadProblem(changed, failed, true);
  });
  return installation.ok ? resultFor(installation.directory) : { problem: installation.problem };
};

/**
 * Resolves dependencies by building a copy of the checkout up to the start of its tests. Returns
 * the first build whose output matches `failure`, or null.
 *
 * `dependency:go-offline` would not do, because Maven's test plugin picks its adapter for the test
 * framework only when the tests start. The tests get a fake JVM that exits at once. Maven plugins
 * do run, so this step gets no registry credentials.
 */
async function resolveDependencies(
  request: InstallContext,
  roots: readonly string[],
  options: readonly string[],
  tool: Omit<PackageManagerCommand, 'argv'>,
  failure: RegExp,
): Promise<PackageManagerResult | null> {
  const scratch = await createShortTemp('skein-maven-');
  const copy = join(scratch, 'tree');
  const java = join(scratch, 'bin', 'java');
  try {
    await mkdir(dirname(java), { recursive: true });
    await writeFile(java, '#!/bin/sh\nexit 1\n', { mode: 0o755 });
    await cp(request.clone, copy, { recursive: true, verbatimSymlinks: true });
    for (const root of roots) {
      const isWrapped =
        existsSync(join(copy, root, 'mvnw')) &&
        existsSync(join(userHome(request), '.m2', 'wrapper', 'dists'));
      const argv = [
        isWrapped ? './mvnw' : 'mvn',
        '--batch-mode',
        '--quiet',
        '--fail-never',
        `-Djvm=${java}`,
        ...options,
        'test',
      ];
      const done = await runPackageManager(request, {
        ...tool,
        argv,
        cwd: join(copy, root),
        writable: [scratch, ...(tool.writable ?? [])],
      });
      const line = failure.exec(done.output)?.[0];
      if (line !== undefined) return { ...done, output: line };
    }
    return null;
  } finally {
    removeAll(scratch);
  }
}
