/**
 * Finds and reads the JUnit XML reports that one run of a check writes. Reports that existed before
 * it started are ignored.
 */
import { readdir, readFile, stat } from 'node:fs/promises';
import { join, relative } from 'node:path';
import type { work } from '../../../contracts/index.ts';
import { type NamedResult, buildTestReport, type TestReport } from '../parse/tests.ts';
import { mayRunTests } from '../detection/script.ts';
import { watchFiles } from './written-files.ts';

/**
 * Reports contain every test's output. A larger one would not fit in memory together with its
 * parsed form.
 */
const REPORT_BYTES_MAX = 128 * 1024 * 1024;

/**
 * Where Maven and Gradle write their reports by default, each with the build file that identifies
 * the tool.
 */
const CONVENTIONS: readonly (readonly [buildFile: RegExp, reports: string])[] = [
  [/^pom\.xml$/, '**/target/{surefire,failsafe}-reports/TEST-*.xml'],
  [/^(?:build|settings)\.gradle(?:\.kts)?$/, '**/build/test-results/**/*.xml'],
];

/** Null if the check configures no report and wrote none in a conventional location. */
export type Reports = TestReport | { readonly problem: string } | null;

/** Call this before the check starts, and call the returned function after it ends. */
export async function watchReports(
  spec: work.CheckSpec,
  clone: string,
): Promise<() => Promise<Reports>> {
  const directory = join(clone, spec.directory);
  const patterns =
    spec.junit === undefined ? await conventionalPatterns(spec, directory) : [spec.junit];
  if (patterns.length === 0) return () => Promise.resolve(null);
  const writtenFiles = await watchFiles(patterns, directory, clone);
  return async () => {
    const written = await writtenFiles();
    if (written.length === 0) {
      return spec.junit === undefined
        ? null
        : { problem: `it wrote no JUnit report at ${spec.junit}` };
    }
    const { readJunit } = await import('../parse/junit.ts');
    const reports: NamedResult[][] = [];
    for (const path of written) {
      try {
        if ((await stat(path)).size > REPORT_BYTES_MAX) {
          throw new Error(`it is larger than ${REPORT_BYTES_MAX / 2 ** 20} MiB`);
        }
        reports.push(readJunit(await readFile(path, 'utf8')));
      } catch (error) {
        return {
          problem: `its JUnit report ${relative(clone, path)} cannot be read: ${(error as Error).message}`,
        };
      }
    }
    return buildTestReport(reports.flat());
  };
}

async function conventionalPatterns(spec: work.CheckSpec, directory: string): Promise<string[]> {
  if (spec.kind !== 'tests' && !mayRunTests(spec)) return [];
  const names = await readdir(directory).catch((): string[] => []);
  // The command may name Maven or Gradle even if the build file is not in this directory.
  const impliedBuildFiles = /\bmvnw?\b/.test(spec.command)
    ? ['pom.xml']
    : /\bgradlew?\b/.test(spec.command)
      ? ['build.gradle']
      : [];
  return CONVENTIONS.flatMap(([file, reports]) =>
    [...names, ...impliedBuildFiles].some((name) => file.test(name)) ? [reports] : [],
  );
}
