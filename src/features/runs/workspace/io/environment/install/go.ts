/**
 * Provides Go modules for a checkout whose Go manifests differ from the user's. The go command uses
 * exactly the versions in go.mod, so modules are downloaded, into a separate module cache, only if
 * the user's cache lacks them.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { changedManifests, findManifests, parentDirectory, readCheckoutText } from './files.ts';
import { type Installer, dependencyProblem } from './request.ts';
import { downloadProblem, runPackageManager } from './run-installer.ts';
import { findInstallation, installOnce, installationKey } from './store.ts';

export const provideGo: Installer = async (request) => {
  const { clone } = request;
  const manifests = findManifests(request, /(^|\/)go\.(mod|sum|work)$/);
  const changed = new Set((await changedManifests(request, manifests)).map(parentDirectory));
  if (changed.size === 0) return {};
  const key = installationKey([
    'go',
    ...(await Promise.all(
      manifests.map(async (path) => `${path}\0${await readCheckoutText(clone, path)}`),
    )),
  ]);
  // The result that makes the checkout use the module cache in `directory`. Such installations are
  // cached by `key`.
  const resultFor = (directory: string): Awaited<ReturnType<Installer>> => ({
    env: { GOMODCACHE: directory },
    directories: [directory],
  });
  const known = await findInstallation(request, key);
  if (known !== null) return resultFor(known);

  const modules: string[] = [];
  for (const module of manifests.filter((path) => path.endsWith('go.mod')).map(parentDirectory)) {
    if (!existsSync(join(clone, module, 'vendor', 'modules.txt'))) modules.push(module);
  }
  // This command resolves every import and prints nothing. With downloads disabled, it shows
  // whether a module is missing.
  const list = ['go', 'list', '-buildvcs=false', '-deps', '-test', '-f', '{{""}}', './...'];
  const local = { GOTOOLCHAIN: 'local' };
  for (const module of modules.filter((each) => changed.has(each))) {
    const what = join(module, 'go.mod');
    const { output } = await runPackageManager(request, {
      argv: list,
      cwd: join(clone, module),
      env: { ...local, GOPROXY: 'off' },
      network: false,
    });
    // A missing module gives an error that mentions `GOPROXY=off`. The checks report any other
    // error themselves.
    if (!output.includes('GOPROXY=off')) continue;
    if (!request.online) return { problem: dependencyProblem('needs-network', what, output) };
    const settings = await runPackageManager(request, {
      argv: ['go', 'env', 'GOMODCACHE', 'GOPROXY'],
      env: local,
      network: false,
      logins: true,
    });
    const [cache = '', proxy = ''] = settings.stdout.split('\n');
    const installation = await installOnce(request, key, async (directory) => {
      // Use the user's cache as the first proxy. Fetch the dependencies of every module in the
      // checkout, even unchanged ones, because the new cache replaces the user's cache.
      const env = {
        ...local,
        GOMODCACHE: directory,
        GOFLAGS: '-modcacherw',
        GOPROXY: `file://${encodeURI(cache)}/cache/download,${proxy}`,
      };
      for (const each of modules) {
        const tool = {
          cwd: join(clone, each),
          writable: [directory],
          caches: [cache],
          env,
          network: true,
          logins: true,
        };
        const done = await runPackageManager(request, { ...tool, argv: ['go', 'mod', 'download'] });
        if (!done.ok && changed.has(each)) return downloadProblem(join(each, 'go.mod'), done, true);
      }
      return null;
    });
    return installation.ok ? resultFor(installation.directory) : { problem: installation.problem };
  }
  return {};
};
