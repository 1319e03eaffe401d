/**
 * The probe program of the `mutants` goal. It injects small faults ("mutants") into its private
 * checkout, one at a time, and runs the tests. A mutant is "killed" if a test then fails. The probe
 * has two phases:
 *
 * 1. It tries a random sample, and reports the share that was killed (the mutation score) as the
 *    measure `detection-power`.
 * 2. It tries further mutants in the most frequently changed ("hot") files. A mutant there that no
 *    test detects becomes a finding and a task to write a test.
 *
 * A mutant of `rank` 1 changes an operator, index or length. One of rank 2 changes a boolean or a
 * return, which may have no observable effect, so it is reported only if no test executes it at
 * all.
 */
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { truncate } from '../../../../core/kernel/truncate.ts';
import { narrow, testFiles } from '../../checks/io/for-programs.ts';
import { withoutLintIgnored } from '../programs/lint-ignores.ts';
import {
  type Check,
  literalClaim,
  formatCount,
  inDirectory,
  openProbe,
  type Probe,
  formatDuration,
  buildTask,
} from '../programs/probe.ts';
import { shellWord } from '../../../../core/kernel/shell-quote.ts';
import { isSource, isTypeOnlyCheck } from '../programs/sources.ts';
import { type Mutant, generateMutants, sedScript } from './operators.ts';
import { wilsonInterval, drawSample, hashSeed } from './sample.ts';
import { listingNote } from './listing-note.ts';
import { type MutantOutcome, supportsCoverage, MutantRunner } from './mutant-runner.ts';

/**
 * The sample size. It is large enough for a confidence interval that distinguishes a score of 70 %
 * from one of 95 %.
 */
const SAMPLE = 30;
const SAMPLE_MIN = 10;
/** Keeps the list short enough to read in one go. */
const FINDINGS_MAX = 10;
const FINDINGS_PER_FILE = 4;
const HOT_FILES_MAX = 5;
/**
 * The most mutants of each rank to try in the second phase. It far exceeds `FINDINGS_MAX`, because
 * most mutants are killed.
 */
const TRIES_MAX = 60;
/** In a larger repository, only the first files in tree order are mutated. */
const SOURCES_MAX = 3000;

const probe = openProbe();

/** `question` is the probe's input, and `left()` returns the remaining time in ms. */
async function main({ question, note, left, read, baseline }: Probe): Promise<void> {
  const checks = question.checks.filter((check) => check.kind === 'tests');
  const passing = checks.filter((check) => baseline(check)?.status === 'green');
  // A failing test check might be the one that would detect a mutant, so all test checks must pass.
  const notPassing = checks.filter((check) => !passing.includes(check)).map(({ name }) => name);
  if (passing.length === 0 || notPassing.length > 0) {
    reportUnmeasured(
      checks.length === 0
        ? 'no check runs tests'
        : `${notPassing.join(', ')}: does not pass on the base commit`,
    );
    return;
  }

  // Do not start unless there is time for one unmodified test run plus ten mutants. With coverage,
  // a mutant needs only part of the suite, so less time is required.
  const runtimeChecks = passing.filter((check) => !isTypeOnlyCheck(check));
  const baselineMs = runtimeChecks.reduce((sum, check) => sum + baseline(check)!.durationMs, 0);
  if (baselineMs * (runtimeChecks.every(supportsCoverage) ? 1.6 : 3) > left()) {
    reportUnmeasured(
      `the tests take ${formatDuration(baselineMs)}, and ${formatDuration(Math.max(0, left()))} were left`,
    );
    return;
  }

  const parser = await import('typescript-classic').then(
    (module) => module.default,
    () => null,
  );
  if (parser === null) {
    reportUnmeasured('the parser is not installed');
    return;
  }

  const sources = await withoutLintIgnored(question.workspace, '', question.files.filter(isSource));
  const otherLanguageFiles = question.files.filter((path) =>
    /\.(?:py|go|rs|java|rb)$/.test(path),
  ).length;
  if (otherLanguageFiles > 0) {
    note(
      `mutants: only JavaScript and TypeScript are mutated; ${formatCount(otherLanguageFiles, 'file')} in other languages ${otherLanguageFiles === 1 ? 'was' : 'were'} skipped`,
    );
  }

  const texts = new Map<string, string>();
  for (const path of sources.slice(0, SOURCES_MAX)) texts.set(path, (await read(path)) ?? '');
  if (sources.length > SOURCES_MAX) {
    note(`mutants: only the first ${SOURCES_MAX} of ${sources.length} source files were mutated`);
  }
  const all = [...texts].flatMap(([path, text]) => generateMutants(parser, path, text));
  if (all.length < SAMPLE_MIN) {
    reportUnmeasured(
      sources.length === 0
        ? 'no JavaScript or TypeScript source files'
        : `only ${formatCount(all.length, 'possible mutant')}`,
    );
    return;
  }

  const sample = drawSample(
    all,
    SAMPLE,
    hashSeed([...texts].map(([path, text]) => `${path}\0${text.length}`).join('\n')),
  );
  const { files: hotFiles, why } = await mostChangedFiles(probe, [...texts.keys()]);
  const extraMutants = extraCandidates(all, hotFiles, sample);

  const runner = await MutantRunner.open(
    question.workspace,
    runtimeChecks,
    question.files,
    [...sample, ...extraMutants],
    left,
  );
  if (typeof runner === 'string') {
    reportUnmeasured(runner);
    return;
  }

  try {
    const outcomes = new Map<Mutant, MutantOutcome>();
    await runner.tryAll(sample, (mutant, fate) => {
      outcomes.set(mutant, fate);
      probe.progress(outcomes.size, sample.length);
    });
    reportMutationScore(
      sample.filter((mutant) => outcomes.has(mutant)).map((mutant) => outcomes.get(mutant)!.fate),
      runtimeChecks,
      runner.wholeMs,
    );

    const reported = { all: 0, byFile: new Map<string, number>(), lines: new Set<string>() };
    const hasMaxFindings = (path: string): boolean =>
      (reported.byFile.get(path) ?? 0) >= FINDINGS_PER_FILE;
    // Reports an undetected mutant, at most once per line and within the limits on findings.
    const reportIfUndetected = (mutant: Mutant, fate: MutantOutcome): void => {
      outcomes.set(mutant, fate);
      if (
        fate.fate === 'killed' ||
        fate.fate === 'undecided' ||
        reported.all >= FINDINGS_MAX ||
        hasMaxFindings(mutant.path)
      ) {
        return;
      }
      const at = `${mutant.path}:${mutant.line}`;
      if (reported.lines.has(at) || (mutant.rank > 1 && fate.fate !== 'unreached')) return;
      if (
        !reportUndetected(
          mutant,
          fate,
          texts.get(mutant.path)!,
          why.get(mutant.path) ?? '',
          runtimeChecks,
        )
      ) {
        return;
      }
      reported.all += 1;
      reported.lines.add(at);
      reported.byFile.set(mutant.path, (reported.byFile.get(mutant.path) ?? 0) + 1);
    };

    const lines = new Set<string>();
    for (const mutant of sample) {
      const fate = outcomes.get(mutant);
      if (fate === undefined || !hotFiles.includes(mutant.path)) continue;
      lines.add(`${mutant.path}:${mutant.line}`);
      reportIfUndetected(mutant, fate);
    }
    const fromSample = reported.all;

    // Second phase: try the extra mutants, except on lines that the sample has covered. Those of
    // rank 2 are included only if no test executes them.
    const rest = extraMutants.filter(
      (mutant) =>
        !lines.has(`${mutant.path}:${mutant.line}`) &&
        (mutant.rank === 1 || runner.isUnreached(mutant)),
    );
    let tried = 0;
    await runner.tryAll(
      rest,
      (mutant, fate) => {
        tried += 1;
        probe.progress(tried, rest.length);
        reportIfUndetected(mutant, fate);
      },
      () => reported.all >= FINDINGS_MAX,
    );

    const survived = sample.filter((mutant) =>
      ['survived', 'unreached'].includes(outcomes.get(mutant)?.fate ?? ''),
    ).length;
    const listing = listingNote(survived, fromSample, reported.all - fromSample);
    if (listing !== null) note(listing);
    if (reported.all < FINDINGS_MAX && tried > 0 && tried < rest.length) {
      note(
        `mutants outside the sample: ${tried} of ${rest.length} tried before the time limit, in ${hotFiles.join(', ')}`,
      );
    }
    if (reported.all === 0 && tried + lines.size >= SAMPLE_MIN) {
      note(
        `the tests killed all ${formatCount(tried + lines.size, 'mutant')} tried in ${hotFiles.join(', ')}`,
      );
    }
  } finally {
    await runner.close();
  }
}

function reportUnmeasured(why: string): void {
  probe.note(`mutation score: not measured (${why})`);
}

function reportMutationScore(
  outcomes: readonly MutantOutcome['fate'][],
  checks: readonly Check[],
  wholeMs: number,
): void {
  const killed = outcomes.filter((fate) => fate === 'killed').length;
  const { length } = outcomes;
  if (length < SAMPLE_MIN) {
    reportUnmeasured(
      `time for ${length} of the ${SAMPLE_MIN} mutants required; one run of the tests takes ${formatDuration(wholeMs)}`,
    );
    return;
  }
  const percent = Math.round((100 * killed) / length);
  const [low, high] = wilsonInterval(killed, length).map((share) => Math.round(100 * share));
  probe.measure({
    name: 'detection-power',
    value: percent,
    unit: '%',
    text: `${killed} of ${length} (${percent} %, 95 % interval ${low}-${high} %) operator mutants were killed by ${checks.map(({ name }) => name).join(', ')}`,
  });
}

/**
 * Reports an undetected mutant as a finding, with a task to write a test for it. Returns false if
 * no one-line shell command can reproduce it.
 */
function reportUndetected(
  mutant: Mutant,
  fate: MutantOutcome,
  text: string,
  why: string,
  checks: readonly Check[],
): boolean {
  const script = sedScript(text, mutant);
  if (script === null) return false;

  const check = checks[0]!;
  const file = shellWord(mutant.path);
  const run = inDirectory(check.directory, displayCommand(check));
  const change = `sed -i.orig ${shellWord(script)} ${file}`;
  const restore = `mv ${file}.orig ${file}`;

  const code = text.split('\n')[mutant.line - 1]!.trim().slice(0, 200);
  const at = `${mutant.path}:${mutant.line}`;
  const unreached = fate.fate === 'unreached';
  const title = unreached
    ? `${at}: no test runs ${formatCode(mutant.within)}`
    : `${at}: no test would fail if ${mutant.says}`;
  const ran =
    fate.fate === 'survived' && fate.ran !== null
      ? `${fate.ran === 1 ? 'The test file that runs it passes' : `All ${fate.ran} test files that run it pass`} with the change.`
      : 'The whole suite passes with the change.';
  probe.finding({
    kind: 'unwatched',
    title,
    detail: `${code}\n${unreached ? `So no test would fail if ${mutant.says}.` : ran}${why === '' ? '' : ` ${why}`}`,
    path: mutant.path,
    line: mutant.line,
    show: `${change} && ${run}; ${restore}`,
  });

  const tests = checks.flatMap((one) => testFiles(one, probe.question.files) ?? []);
  const roots = [...new Set(tests.map((path) => path.slice(0, path.lastIndexOf('/') + 1)))];
  probe.task(
    buildTask({
      id: `unwatched-${mutant.path.replaceAll(/[^\w.-]+/g, '-')}-${mutant.line}`.slice(0, 200),
      title: `write a test that fails when ${describeMutant(mutant)} at ${at}`.slice(0, 500),
      text: `Line ${mutant.line} of ${mutant.path} is\n\n    ${code}\n\n${unreached ? `No test runs ${formatCode(mutant.within)}.` : `No test fails when ${describeMutant(mutant)}.`} Write a test that passes now and fails with that change; do not change ${mutant.path}. To try it:\n\n    ${change} && ${run}; ${restore}\n`,
      claims:
        roots.length === 0
          ? ['test/**']
          : roots
              .slice(0, 64)
              .map((root) => (root === '' ? '*.test.*' : `${literalClaim(root)}**`)),
      // The task's check applies the mutant, and passes only if the tests then fail.
      checks: [`${change} && { ${run}; s=$?; ${restore}; test $s -ne 0; }`],
      estimate: 120_000,
    }),
  );
  return true;
}

function formatCode(code: string): string {
  return `\`${truncate(code, 80)}\``;
}

/** Describes a mutant in the present tense: `< were <=` becomes `< is <=`. */
function describeMutant(mutant: Mutant): string {
  return mutant.says.replace(' were ', ' is ');
}

/** Returns the test command as a user would type it, without coverage wrappers. */
function displayCommand(check: Check): string {
  const line = narrow(check, null) ?? check.command;
  return /^(?:\w+=\S*\s+)*(?:node|npm|pnpm|yarn|npx|sh|make|python3?|pytest)\b/.test(line)
    ? line
    : line.replace(/^((?:\w+=\S*\s+)*)/, '$1npx ');
}

/**
 * Returns the files changed most often in the last 90 days, breaking ties by size, each with a
 * sentence that explains the choice.
 */
async function mostChangedFiles(
  { question, read }: Probe,
  sources: readonly string[],
): Promise<{ files: readonly string[]; why: ReadonlyMap<string, string> }> {
  const changes = new Map(Object.entries(question.changes));
  const size = new Map<string, number>();
  for (const path of sources) {
    size.set(
      path,
      ((await read(path)) ?? '').length ||
        (await stat(join(question.workspace, path)).catch(() => ({ size: 0 }))).size,
    );
  }
  const ordered = sources
    .toSorted(
      (a, b) => (changes.get(b) ?? 0) - (changes.get(a) ?? 0) || size.get(b)! - size.get(a)!,
    )
    .slice(0, HOT_FILES_MAX);
  const explain = (path: string): string => {
    const count = changes.get(path) ?? 0;
    return count < 2 ? '' : `${path} changed in ${count} commits of the last 90 days.`;
  };
  return { files: ordered, why: new Map(ordered.map((path) => [path, explain(path)])) };
}

/**
 * Picks the mutants of the second phase from `files`. It takes at most one per line, skips the
 * lines of the sample, and alternates between the files. All mutants of rank 1 come before those of
 * rank 2.
 */
function extraCandidates(
  all: readonly Mutant[],
  files: readonly string[],
  sample: readonly Mutant[],
): readonly Mutant[] {
  const sampled = new Set(sample.map(({ path, line }) => `${path}:${line}`));
  const lines = new Map<string, Mutant>();
  for (const mutant of all) {
    const at = `${mutant.path}:${mutant.line}`;
    if (!sampled.has(at) && mutant.rank < (lines.get(at)?.rank ?? 3)) lines.set(at, mutant);
  }
  return ([1, 2] as const).flatMap((rank) => {
    const queues = files.map((path) => {
      const own = [...lines.values()].filter(
        (mutant) => mutant.path === path && mutant.rank === rank,
      );
      return drawSample(own, TRIES_MAX, hashSeed(path));
    });
    const taken: Mutant[] = [];
    for (let n = 0; n < TRIES_MAX; n += 1) {
      for (const queue of queues) if (n < queue.length) taken.push(queue[n]!);
    }
    return taken.slice(0, TRIES_MAX);
  });
}

await main(probe);
