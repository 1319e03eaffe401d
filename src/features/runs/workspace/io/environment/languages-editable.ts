/**
 * An editable Python install (`pip install -e`) makes Python import a package from the user's
 * working tree. This file redirects such imports to a checkout, with a hook that runs when Python
 * starts. In the hook, `SOURCE` is the user's working tree and `CLONE` is the checkout.
 *
 * Putting the checkout on PYTHONPATH is not enough. Python would still find two things in the
 * user's tree: a module that the change deletes, and a package that the install maps to a
 * differently named directory.
 *
 * The hook is normally loaded through PYTHONPATH, which Python ignores when started with `-I` or an
 * empty environment. So the hook is also placed in site-packages, if that can be done without
 * changing the user's files.
 */
import { mkdtemp, realpath, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { singleQuoted } from '../../../../../core/kernel/shell-quote.ts';
import { entryAt, realPath } from '../../../../../runtime/embedded/paths.ts';
import { editableSites } from './languages.ts';
import { writeSitecustomize } from './sitecustomize.ts';

/**
 * Python reads `.pth` files in alphabetical order. This name makes the hook run after those of
 * editable installs.
 */
const PTH_NAME = 'zzz-skein-checkout.pth';

const HOOK = `
import importlib.util, os, sys

def moved(path):
    real = os.path.realpath(path)
    if not (real + os.sep).startswith(SOURCE + os.sep) or (real + os.sep).startswith(CLONE + os.sep):
        return path
    at = real
    while at != SOURCE:  # an environment or another repository inside the working tree is a dependency
        if any(os.path.exists(os.path.join(at, name)) for name in ("pyvenv.cfg", "conda-meta", ".git")):
            return path
        if os.path.basename(at) in ("site-packages", "dist-packages"):
            return path
        at = os.path.dirname(at)
    return CLONE + real[len(SOURCE):]

def redirect(finder):
    find = finder.find_spec
    def find_spec(name, path=None, target=None):
        spec = find(name, path, target)
        if spec is None or not spec.has_location or moved(spec.origin) == spec.origin:
            return spec
        origin = moved(spec.origin)
        return importlib.util.spec_from_file_location(name, origin) if os.path.exists(origin) else None
    finder.find_spec = find_spec

given = os.environ.get("PYTHONPATH", "").split(os.pathsep)
sys.path[:] = [moved(entry) if os.path.isabs(entry) and entry not in given else entry for entry in sys.path]
for finder in sys.meta_path:
    if "editable" in getattr(finder, "__module__", "") and hasattr(finder, "find_spec"):
        redirect(finder)
for name, module in list(sys.modules.items()):
    if name.startswith("__editable__"):  # setuptools also maps namespace packages, which have no file
        for key, path in getattr(module, "MAPPING", {}).items():
            module.MAPPING[key] = moved(path)
        for paths in getattr(module, "NAMESPACES", {}).values():
            paths[:] = map(moved, paths)
`;

/**
 * Writes the hook into a new directory in `temp` and returns that directory, which the caller puts
 * first on PYTHONPATH. The directory must be new, because earlier programs may have tampered with
 * anything in `temp`.
 */
export async function editableHook(clone: string, source: string, temp: string): Promise<string> {
  const directory = await mkdtemp(join(temp, 'python-'));
  await writeSitecustomize(directory, await hookFor(clone, source));
  await writeFile(join(directory, PTH_NAME), await pthFor(clone, source), { flag: 'wx' });
  return directory;
}

/**
 * Returns shell commands that copy the hook from `directory` into the site-packages directories
 * `sites`. Use them only in the full sandbox, which discards or refuses the write, so that the
 * user's files stay unchanged.
 */
export function installHookCommand(directory: string, sites: readonly string[]): string {
  return sites
    .map(
      (site) =>
        `/bin/cp ${singleQuoted(join(directory, PTH_NAME))} ${singleQuoted(site)} 2>/dev/null; `,
    )
    .join('');
}

/**
 * Adds the hook to a checkout's private copy of a virtual environment. `copy` is the real path of
 * that copy.
 */
export async function hookIntoCopy(copy: string, clone: string, source: string): Promise<void> {
  for (const site of await editableSites(copy, source)) {
    // An earlier program may have left a symbolic link here, which must not be followed.
    if (realPath(site) !== site || entryAt(join(site, PTH_NAME)) !== null) continue;
    await writeFile(join(site, PTH_NAME), await pthFor(clone, source), { flag: 'wx' }).catch(
      (error: NodeJS.ErrnoException) => {
        if (error.code !== 'EEXIST') throw error;
      },
    );
  }
}

async function hookFor(clone: string, source: string): Promise<string> {
  return `SOURCE = ${JSON.stringify(await realpath(source))}\nCLONE = ${JSON.stringify(await realpath(clone))}\n${HOOK}`;
}

/**
 * Returns the hook as a `.pth` line, which Python executes because it starts with `import`. It is
 * hex-encoded, since the file may be read as ASCII.
 */
async function pthFor(clone: string, source: string): Promise<string> {
  return `import sys; exec(bytes.fromhex("${Buffer.from(await hookFor(clone, source)).toString('hex')}"), {})\n`;
}
