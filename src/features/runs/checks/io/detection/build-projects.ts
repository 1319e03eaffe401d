/**
 * Finds the CMake and Gradle projects of a repository, and the commands that build and test them
 * offline.
 */
import { createHash } from 'node:crypto';
import { join, posix } from 'node:path';
import { namesIn } from '../../../../../runtime/embedded/paths.ts';
import { GRADLE_MANIFESTS, gradleHome } from '../../../workspace/io/environment/gradle-home.ts';
import type { Env } from '../../../workspace/io/environment/query-tool.ts';
import { isWithin, pathInDirectory, projectRoots } from './projects.ts';
import { onPath } from './tools.ts';
import type { Tree } from './tree.ts';

export interface BuildProject {
  readonly directory: string;
  readonly label: string;
  /** The program that must be on PATH, or null if the repository has its own. */
  readonly tool: string | null;
  readonly command: string;
  readonly source: string;
  /** Why the command cannot run here, apart from a missing `tool`. */
  readonly problem?: { readonly cause: string; readonly todo: string };
}

/** Other people's projects and sample code, whose tests do not judge this repository. */
const FOREIGN =
  /(?:^|\/)(?:third[_-]?party|3rd[_-]?party|extern(?:als?)?|_?deps|subprojects|samples?|templates?)\//i;
const REGISTERS_TESTS =
  /\b(?:enable_testing|add_test|gtest_add_tests|\w+_discover_tests)\s*\(|\binclude\s*\(\s*CTest\s*\)/i;
/**
 * An option that builds the tests, such as `BUILD_TESTING` or `FMT_TEST`, and is off by default.
 */
const TESTS_OFF =
  /\boption\s*\(\s*((?:\w+_)?(?:BUILD|ENABLE|WITH)_(?:UNIT_?)?TEST(?:S|ING)?|[A-Z\d]+_TEST(?:S|ING)?)\s+"[^"]*"\s*(?:OFF|FALSE|NO|0)?\s*\)/gi;
const NOT_UNIT_TESTS =
  /^(?:DISABLE|SKIP|NO|WITHOUT|FUZZ|SLOW|LONG|PERF|STRESS|NETWORK|INTEGRATION|INSTALL|CUDA|GPU)_/i;
const BUILD_JOBS = 4;

const withoutForeign = (files: ReadonlySet<string>): Set<string> =>
  new Set([...files].filter((file) => !FOREIGN.test(file)));

/**
 * Returns the CMake projects that register tests with CTest. Each is built in the check's temporary
 * directory.
 */
export async function cmakeProjects(
  tree: Tree,
  allFiles: ReadonlySet<string>,
): Promise<BuildProject[]> {
  const files = withoutForeign(
    new Set([...allFiles].filter((file) => /(?:^|\/)CMakeLists\.txt$|\.cmake$/.test(file))),
  );
  const read = async (file: string): Promise<string> =>
    ((await tree.readFile(file)) ?? '').replaceAll(/^[ \t]*#.*/gm, '');
  const registersTests = async (directory: string): Promise<boolean> => {
    for (const file of files) {
      if (isWithin(file, directory) && REGISTERS_TESTS.test(await read(file))) return true;
    }
    return false;
  };
  const projects: BuildProject[] = [];
  for (const directory of projectRoots(files, ['CMakeLists.txt'])) {
    const source = pathInDirectory(directory, 'CMakeLists.txt');
    const text = await read(source);
    if (!/\bproject\s*\(/i.test(text) || !(await registersTests(directory))) continue;
    const options = [...text.matchAll(TESTS_OFF)].flatMap(([, name]) =>
      NOT_UNIT_TESTS.test(name!) ? [] : ` -D${name}=ON`,
    );
    const suffix =
      directory === ''
        ? ''
        : `-${createHash('sha256').update(directory).digest('hex').slice(0, 8)}`;
    const build = `"\${TMPDIR:-/tmp}/cmake-build${suffix}"`;
    const command = [
      `cmake -S . -B ${build}${options.join('')}`,
      `cmake --build ${build} --parallel ${BUILD_JOBS}`,
      `ctest --test-dir ${build} --output-on-failure --no-tests=error`,
    ].join(' && ');
    projects.push({ directory, label: 'ctest', tool: 'cmake', command, source });
  }
  return projects;
}

/**
 * A daemon would outlive the check, and the build cache would replace a test run with an earlier
 * result.
 */
const GRADLE_OPTIONS = '--offline --no-daemon --no-build-cache --console=plain';

/** Returns the Gradle builds. A multi-project build is one check, which starts at its root. */
export async function gradleProjects(
  tree: Tree,
  files: ReadonlySet<string>,
  path: string,
  env: Env,
): Promise<BuildProject[]> {
  const projects: BuildProject[] = [];
  for (const directory of projectRoots(files, GRADLE_MANIFESTS).filter(
    (root) => !FOREIGN.test(`${root}/`),
  )) {
    const source = GRADLE_MANIFESTS.map((name) => pathInDirectory(directory, name)).find((file) =>
      files.has(file),
    )!;
    const project = { directory, label: 'gradle test', source };
    const hasWrapper = files.has(pathInDirectory(directory, 'gradlew'));
    const missing = hasWrapper ? await missingDistribution(tree, directory, env) : null;
    const wrapped = {
      ...project,
      tool: null,
      command: `./gradlew ${GRADLE_OPTIONS} --continue test`,
    };
    if (hasWrapper && missing === null) {
      projects.push(wrapped);
    } else if (!hasWrapper || (await onPath('gradle', path))) {
      projects.push({
        ...project,
        tool: 'gradle',
        command: `gradle ${GRADLE_OPTIONS} --continue test`,
      });
    } else {
      const cause = `the Gradle wrapper has not downloaded ${missing}, and checks have no network`;
      projects.push({
        ...wrapped,
        problem: { cause, todo: `${directory === '' ? '' : `cd ${directory} && `}./gradlew test` },
      });
    }
  }
  return projects;
}

/** Returns the name of the distribution that the wrapper would have to download, or null. */
async function missingDistribution(
  tree: Tree,
  directory: string,
  env: Env,
): Promise<string | null> {
  const properties = await tree.readFile(
    pathInDirectory(directory, 'gradle/wrapper/gradle-wrapper.properties'),
  );
  const url = /^distributionUrl\s*[=:]\s*(https?\\?:\S+)\.zip\s*$/m.exec(properties ?? '')?.[1];
  if (url === undefined) return null;
  const downloads = join(gradleHome(env), 'wrapper', 'dists', posix.basename(url));
  const isComplete = namesIn(downloads).some((hash) =>
    namesIn(join(downloads, hash)).some((name) => name.endsWith('.ok')),
  );
  return isComplete ? null : posix.basename(url);
}
