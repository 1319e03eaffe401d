/**
 * Selects the new files of a workspace that an ignore rule kept out of its change, and that a
 * person may miss.
 */
import { closeSync, constants, openSync, readSync } from 'node:fs';
import { join, posix } from 'node:path';
import { compileGlob } from '../../../../../core/structures/glob.ts';
import { isByProduct } from '../environment/ignored.ts';
import { splitNul } from './base.ts';
import { tryLstat } from './classify-changes.ts';
import { git, type GitIo, type GitOptions } from './git.ts';
import { DEFAULT_EXCLUDES } from './ignore-rules.ts';

/** What compilers, packagers and test runners write beside the source files. */
const BUILD_OUTPUT =
  /\.(?:o|obj|a|so|dylib|dll|exe|pdb|class|py[od]|beam|rlib|gc(?:da|no)|prof(?:raw|data)|map|whl|tgz)$|(?:^|\/)(?:\.coverage(?:\.[^/]+)?|cover(?:age)?\.(?:xml|out|json|txt)|junit\.xml|lcov\.info|\.(?:es|style)lintcache)$/;
const COMPILED_SCRIPT = /\.(?:d\.([cm]?)ts|([cm]?)js)$/;
/** A name that only a rule for all files of a directory matches. */
const ANY_NAME = 'skein-any-name';

/**
 * Returns `paths` without build output, the by-products of tools, and the files of wholly ignored
 * directories. `paths` is the output of `git ls-files --others --ignored --directory`, `rulesFile`
 * has the rules of that listing, and the working tree of `onDisk` is the workspace.
 */
export async function notableIgnoredFiles(
  io: GitIo,
  onDisk: GitOptions,
  rulesFile: string,
  paths: readonly string[],
): Promise<string[]> {
  const defaults = DEFAULT_EXCLUDES.map((rule) => compileGlob(`**/${rule}`)).filter(
    (glob) => glob.ok,
  );
  const isToolFile = (path: string): boolean =>
    isByProduct(path) || defaults.some((glob) => glob.matches(path));
  const files = paths.filter((path) => !path.endsWith('/') && !isToolFile(path));
  const ignoredDirectories = await whollyIgnored(
    io,
    onDisk,
    rulesFile,
    new Set(files.map((path) => posix.dirname(path))),
  );
  return files.filter(
    (path) => !ignoredDirectories.has(posix.dirname(path)) && !isBuildOutput(onDisk.cwd, path),
  );
}

/** Returns the directories in which any new file is ignored, as under `dist/` or `dist/*`. */
async function whollyIgnored(
  io: GitIo,
  onDisk: GitOptions,
  rulesFile: string,
  directories: ReadonlySet<string>,
): Promise<ReadonlySet<string>> {
  if ([...directories].every((directory) => directory === '.')) return new Set();
  const stdin = ['.', ...directories].map((directory) => `./${directory}/${ANY_NAME}\0`).join('');
  const config = [...onDisk.config!, `core.excludesFile=${rulesFile}`];
  const args = ['--no-literal-pathspecs', 'check-ignore', '--no-index', '-z', '--stdin'];
  const { out } = await git(io, args, { ...onDisk, config, stdin });
  const ignored = new Set(splitNul(out).map((path) => posix.dirname(posix.normalize(path))));
  // Rules that ignore everything but a list of exceptions say nothing about a directory.
  return ignored.has('.') ? new Set() : ignored;
}

function isBuildOutput(tree: string, path: string): boolean {
  if (BUILD_OUTPUT.test(path)) return true;
  const file = join(tree, path);
  if (COMPILED_SCRIPT.test(path)) {
    return ['.$1$2ts', '.tsx'].some(
      (extension) => tryLstat(file.replace(COMPILED_SCRIPT, extension)) !== null,
    );
  }
  return isCompiledProgram(file);
}

/** Whether the file is executable and binary. */
function isCompiledProgram(file: string): boolean {
  const found = tryLstat(file);
  if (found?.isFile() !== true || (found.mode & 0o500n) !== 0o500n) return false;
  const descriptor = openSync(
    file,
    constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK,
  );
  try {
    const start = Buffer.alloc(64);
    return start.subarray(0, readSync(descriptor, start)).includes(0);
  } finally {
    closeSync(descriptor);
  }
}
