/**
 * Provides Python packages for a checkout whose requirements differ from the user's. Requirements
 * that the user's environment does not satisfy are installed into a separate directory, which takes
 * precedence through PYTHONPATH.
 */
import { delimiter, join } from 'node:path';
import { languageEnv } from '../languages.ts';
import { changedManifests, findManifests, parentDirectory, readCheckoutText } from './files.ts';
import { PYTHON_MANIFEST, REQUIRED, parseRequirements } from './python-requirements.ts';
import { type Installer, type InstallContext, dependencyProblem } from './request.ts';
import { downloadProblem, runPackageManager, type PackageManagerResult } from './run-installer.ts';
import { installOnce, installationKey } from './store.ts';

/**
 * A Python script that prints one character per requirement argument: 1 if it is met, 0 if not, ?
 * if it does not parse. It then prints the interpreter's path and version.
 */
const CHECK_REQUIREMENTS_SCRIPT = `
import sys
from importlib.metadata import version, PackageNotFoundError
try: from packaging.requirements import Requirement
except ImportError: from pip._vendor.packaging.requirements import Requirement
def state(text):
    try:
        wanted = Requirement(text)
        if wanted.marker and not wanted.marker.evaluate({"extra": ""}): return "1"
        return "1" if not wanted.url and wanted.specifier.contains(version(wanted.name), prereleases=True) else "0"
    except PackageNotFoundError: return "0"
    except Exception: return "?"
print("".join(map(state, sys.argv[1:])), sys.executable, sys.version, sep="\\n")
`;

/**
 * A group of requirements in the manifest `path`, such as the main dependencies or an extra.
 * `before` has its requirements in the user's tree, and `added` has those that the checkout adds.
 * `isRequired` is true only for the main dependencies, and not in a manifest for docs, examples or
 * benchmarks. All other groups are optional.
 */
interface Group {
  readonly path: string;
  readonly isRequired: boolean;
  readonly before: readonly string[];
  readonly added: readonly string[];
}

export const providePython: Installer = async (request) => {
  // Do nothing if the run's `setup:` command installs the packages itself.
  if (/\b(pip3?|uv|poetry|pdm|pipenv)\b[^;&|]*\s(install|sync)\b/.test(request.setup ?? '')) {
    return {};
  }
  const groups: Group[] = [];
  for (const path of await changedManifests(request, findManifests(request, PYTHON_MANIFEST))) {
    const userText = await readCheckoutText(request.repository, path);
    const before = await parseRequirements(path, userText ?? '').catch(
      () => new Map<string, string[]>(),
    );
    const after = await parseRequirements(
      path,
      (await readCheckoutText(request.clone, path)) ?? '',
    ).catch((error: Error) => error);
    if (after instanceof Error) {
      return { problem: dependencyProblem('broken', path, after.message) };
    }
    const isAuxiliary = /(^|\/)(docs?|examples?|benchmarks?)\//.test(path);
    for (const [name, list] of after) {
      const old = before.get(name) ?? [];
      const added = list.filter((each) => !old.includes(each));
      if (added.length > 0) {
        groups.push({ path, isRequired: name === REQUIRED && !isAuxiliary, before: old, added });
      }
    }
  }
  if (groups.length === 0) return {};

  const manifestPath = groups[0]!.path;
  // `extra` has the environment variables that checks get, which locate the user's virtual
  // environment.
  const { extra } = await languageEnv(
    request.clone,
    request.repository,
    parentDirectory(manifestPath),
    request.prepared,
    request.env,
  );
  const python =
    extra.VIRTUAL_ENV === undefined ? 'python3' : join(extra.VIRTUAL_ENV, 'bin', 'python');
  const queried = [...new Set(groups.flatMap(({ before, added }) => [...before, ...added]))];
  const probe = await runPackageManager(request, {
    argv: [python, '-c', CHECK_REQUIREMENTS_SCRIPT, ...queried],
    network: false,
  });
  if (!probe.ok) return { problem: dependencyProblem('unsupported', manifestPath, probe.output) };
  const isUnmet = (requirement: string): boolean =>
    probe.stdout[queried.indexOf(requirement)] === '0';
  // Install an optional group only if it seems to be in use:
  // - An existing group is in use if the user's environment meets its previous requirements.
  // - A new group is in use if the path of its manifest contains "test".
  const isUsed = ({ path, isRequired, before }: Group): boolean =>
    isRequired || (before.length > 0 ? !before.some(isUnmet) : /test/.test(path));
  const missing = [
    ...new Set(groups.filter(isUsed).flatMap(({ added }) => added.filter(isUnmet))),
  ].toSorted();
  const ignored = new Set(
    groups.filter((group) => !isUsed(group) && group.added.some(isUnmet)).map(({ path }) => path),
  );
  const notes = [...ignored].map(
    (path) =>
      `${path}: changed optional requirements were not installed, because your environment does not follow them`,
  );
  if (missing.length === 0) return { notes };
  const local = missing.find((requirement) => /@\s*(file:|[./{$])/.test(requirement));
  if (local !== undefined) {
    return {
      notes,
      problem: dependencyProblem('unsupported', manifestPath, `${local} is a local path`),
    };
  }

  // Use the real interpreter rather than a pyenv shim, which would rewrite its own directory after
  // running pip.
  const interpreter = probe.stdout.split('\n')[1] ?? python;
  const key = installationKey(['python', probe.stdout.slice(queried.length), ...missing]);
  const installation = await installOnce(request, key, async (directory) => {
    const offline = await install(request, interpreter, directory, missing, false);
    const done =
      offline.ok || offline.isMissing || !request.online
        ? offline
        : await install(request, interpreter, directory, missing, true);
    return done.ok ? null : downloadProblem(manifestPath, done, done !== offline);
  });
  if (!installation.ok) return { notes, problem: installation.problem };
  const { directory } = installation;
  return {
    notes,
    env: { PYTHONPATH: [extra.PYTHONPATH ?? [], directory].flat().join(delimiter) },
    directories: [directory],
  };
};

/** Installs into `target` with pip, or with uv if pip is missing. */
async function install(
  request: InstallContext,
  python: string,
  target: string,
  requirements: readonly string[],
  network: boolean,
): Promise<PackageManagerResult> {
  const run = async (
    program: readonly string[],
    offline: string,
  ): Promise<PackageManagerResult> => {
    const argv = [
      ...program,
      '--quiet',
      '--upgrade',
      '--target',
      target,
      ...(network ? [] : [offline]),
    ];
    const tool = {
      writable: [target],
      env: { PIP_DISABLE_PIP_VERSION_CHECK: '1', PIP_RETRIES: '1' },
      network,
    };
    // Building from source runs the package's code, which must not see the user's registry logins.
    // So try prebuilt wheels with the logins first, and then allow source builds without the
    // logins.
    const wheels = await runPackageManager(request, {
      ...tool,
      argv: [...argv, '--only-binary', ':all:', '--', ...requirements],
      // `@` marks a requirement with a URL of its own, which gets no logins either.
      logins: network && !requirements.some((each) => each.includes('@')),
    });
    return wheels.ok || !network
      ? wheels
      : runPackageManager(request, { ...tool, argv: [...argv, '--', ...requirements] });
  };
  const pip = await run([python, '-m', 'pip', 'install'], '--no-index');
  return pip.output.includes('No module named pip')
    ? run(['uv', 'pip', 'install', '--python', python], '--offline')
    : pip;
}
