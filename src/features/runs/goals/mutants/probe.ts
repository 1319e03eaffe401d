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

/** The mutants of both phases, and what is needed to report them. */
interface Plan {
  readonly checks: readonly Check[];
  /** The text of each source file. */
  readonly texts: ReadonlyMap<string, string>;
  readonly sample: readonly Mutant[];
  readonly extraMutants: readonly Mutant[];
  readonly hotFiles: readonly string[];
  /** Why each hot file was chosen. */
  readonly why: ReadonlyMap<string, string>;
}

const probe = openProbe();

/** `question` is the probe's input, and `left()` returns the remaining time in ms. */
async function main({ question, note, left, read, baseline }: Probe): Promise<void> {
  const checks = question.checks.filter((check) => check.kind === 'tests');
  if (checks.length === 0) {
    reportUnmeasured('no check runs tests');
    return;
  }
  // A failing test check might be the one that would detect a mutant, so all test checks must pass.
  const notPassing = checks.filter((check) => baseline(check)?.status !== 'green');
  if (notPassing.length > 0) {
    const names = notPassing.map(({ name }) => name).join(', ');
    reportUnmeasured(`${names}: does not pass on the base commit`);
    return;
  }

  // Do not start unless there is time for one unmodified test run plus ten mutants. With coverage,
  // a mutant needs only part of the suite, so less time is required.
  const runtimeChecks = checks.filter((check) => !isTypeOnlyCheck(check));
  const baselineMs = runtimeChecks.reduce((sum, check) => sum + baseline(check)!.durationMs, 0);
  const neededMs = baselineMs * (runtimeChecks.every(supportsCoverage) ? 1.6 : 3);
  if (neededMs > left()) {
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
    const verb = otherLanguageFiles === 1 ? 'was' : 'were';
    note(
      `mutants: only JavaScript and TypeScript are mutated; ${formatCount(otherLanguageFiles, 'file')} in other languages ${verb} skipped`,
    );
  }

  const texts = new Map<string, string>();
  for (const path of sources.slice(0, SOURCES_MAX)) texts.set(path, (await read(path)) ?? '');
  if (sources.length > SOURCES_MAX) {
    note(`mutants: only the first ${SOURCES_MAX} of ${sources.length} source files were mutated`);
  }
  const all = [...texts].flatMap(([path, text]) => generateMutants(parser, path, text));
  if (all.length < SAMPLE_MIN) {
    if (sources.length === 0) reportUnmeasured('no JavaScript or TypeScript source files');
    else reportUnmeasured(`only ${formatCount(all.length, 'possible mutant')}`);
    return;
  }

  const seed = hashSeed([...texts].map(([path, text]) => `${path}\0${text.length}`).join('\n'));
  const sample = drawSample(all, SAMPLE, seed);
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
    await tryMutants(runner, { checks: runtimeChecks, texts, sample, extraMutants, hotFiles, why });
  } finally {
    await runner.close();
  }
}

/** Runs both phases, and reports their results. */
async function tryMutants(runner: MutantRunner, plan: Plan): Promise<void> {
  const { checks, texts, sample, extraMutants, hotFiles, why } = plan;
  const outcomes = new Map<Mutant, MutantOutcome>();
  await runner.tryAll(sample, (mutant, outcome) => {
    outcomes.set(mutant, outcome);
    probe.progress(outcomes.size, sample.length);
  });
  const fates = sample.flatMap((mutant) => outcomes.get(mutant)?.fate ?? []);
  reportMutationScore(fates, checks, runner.wholeMs);

  const reported: Mutant[] = [];
  // Reports an undetected mutant, at most once per line and within the limits on findings.
  const reportIfUndetected = (mutant: Mutant, outcome: MutantOutcome): void => {
    if (outcome.fate === 'killed' || outcome.fate === 'undecided') return;
    if (mutant.rank > 1 && outcome.fate !== 'unreached') return;

    const inFile = reported.filter(({ path }) => path === mutant.path);
    const isAtLimit = reported.length >= FINDINGS_MAX || inFile.length >= FINDINGS_PER_FILE;
    if (isAtLimit || inFile.some(({ line }) => line === mutant.line)) return;

    const text = texts.get(mutant.path)!;
    const isReported = reportUndetected(mutant, outcome, text, why.get(mutant.path) ?? '', checks);
    if (isReported) reported.push(mutant);
  };

  const sampledLines = new Set<string>();
  for (const mutant of sample) {
    const outcome = outcomes.get(mutant);
    if (outcome === undefined || !hotFiles.includes(mutant.path)) continue;
    sampledLines.add(`${mutant.path}:${mutant.line}`);
    reportIfUndetected(mutant, outcome);
  }
  const fromSample = reported.length;

  // Second phase: try the extra mutants, except on lines that the sample has covered. Those of
  // rank 2 are included only if no test executes them.
  const rest = extraMutants.filter(
    (mutant) =>
      !sampledLines.has(`${mutant.path}:${mutant.line}`) &&
      (mutant.rank === 1 || runner.isUnreached(mutant)),
  );
  let tried = 0;
  await runner.tryAll(
    rest,
    (mutant, outcome) => {
      tried += 1;
      probe.progress(tried, rest.length);
      reportIfUndetected(mutant, outcome);
    },
    () => reported.length >= FINDINGS_MAX,
  );

  const survived = fates.filter((fate) => fate === 'survived' || fate === 'unreached').length;
  const listing = listingNote(survived, fromSample, reported.length - fromSample);
  if (listing !== null) probe.note(listing);
  if (reported.length < FINDINGS_MAX && tried > 0 && tried < rest.length) {
    probe.note(
      `mutants outside the sample: ${tried} of ${rest.length} tried before the time limit, in ${hotFiles.join(', ')}`,
    );
  }
  const triedInHotFiles = tried + sampledLines.size;
  if (reported.length === 0 && triedInHotFiles >= SAMPLE_MIN) {
    probe.note(
      `the tests killed all ${formatCount(triedInHotFiles, 'mutant')} tried in ${hotFiles.join(', ')}`,
    );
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
  outcome: MutantOutcome,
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
  const { title, evidence, gap } = describeUndetected(mutant, outcome);
  const show = `${change} && ${run}; ${restore}`;
  let detail = `${code}\n${evidence}`;
  if (why !== '') detail += ` ${why}`;
  probe.finding({
    kind: 'unwatched',
    title: `${at}: ${title}`,
    detail,
    path: mutant.path,
    line: mutant.line,
    show,
  });

  probe.task(
    buildTask({
      id: `unwatched-${mutant.path.replaceAll(/[^\w.-]+/g, '-')}-${mutant.line}`.slice(0, 200),
      title: `write a test that fails when ${describeMutant(mutant)} at ${at}`.slice(0, 500),
      text: `Line ${mutant.line} of ${mutant.path} is\n\n    ${code}\n\n${gap} Write a test that passes now and fails with that change; do not change ${mutant.path}. To try it:\n\n    ${show}\n`,
      claims: testClaims(checks),
      // The task's check applies the mutant, and passes only if the tests then fail.
      checks: [`${change} && { ${run}; s=$?; ${restore}; test $s -ne 0; }`],
      estimate: 120_000,
    }),
  );
  return true;
}

/** Words what the tests miss: `title` and `evidence` for the finding, and `gap` for the task. */
function describeUndetected(
  mutant: Mutant,
  outcome: MutantOutcome,
): { title: string; evidence: string; gap: string } {
  if (outcome.fate === 'unreached') {
    const code = `\`${truncate(mutant.within, 80)}\``;
    return {
      title: `no test runs ${code}`,
      evidence: `So no test would fail if ${mutant.says}.`,
      gap: `No test runs ${code}.`,
    };
  }

  const ran = outcome.fate === 'survived' ? outcome.ran : null;
  let passing = 'The whole suite passes';
  if (ran === 1) passing = 'The test file that runs it passes';
  else if (ran !== null) passing = `All ${ran} test files that run it pass`;
  return {
    title: `no test would fail if ${mutant.says}`,
    evidence: `${passing} with the change.`,
    gap: `No test fails when ${describeMutant(mutant)}.`,
  };
}

/** Returns claims on the directories that hold the test files of `checks`. */
function testClaims(checks: readonly Check[]): string[] {
  const tests = checks.flatMap((check) => testFiles(check, probe.question.files) ?? []);
  const roots = [...new Set(tests.map((path) => path.slice(0, path.lastIndexOf('/') + 1)))];
  if (roots.length === 0) return ['test/**'];
  return roots.slice(0, 64).map((root) => (root === '' ? '*.test.*' : `${literalClaim(root)}**`));
}

/** Describes a mutant in the present tense: `< were <=` becomes `< is <=`. */
function describeMutant(mutant: Mutant): string {
  return mutant.says.replace(' were ', ' is ');
}

/** Returns the test command as a user would type it, without coverage wrappers. */
function displayCommand(check: Check): string {
  const line = narrow(check, null) ?? check.command;
  const isOnPath = /^(?:\w+=\S*\s+)*(?:node|npm|pnpm|yarn|npx|sh|make|python3?|pytest)\b/.test(
    line,
  );
  return isOnPath ? line : line.replace(/^((?:\w+=\S*\s+)*)/, '$1npx ');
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
  const files: { path: string; commits: number; size: number }[] = [];
  for (const path of sources) {
    let size = ((await read(path)) ?? '').length;
    size ||= (await stat(join(question.workspace, path)).catch(() => ({ size: 0 }))).size;
    files.push({ path, commits: changes.get(path) ?? 0, size });
  }

  const hot = files
    .toSorted((a, b) => b.commits - a.commits || b.size - a.size)
    .slice(0, HOT_FILES_MAX);
  const why = new Map<string, string>();
  for (const { path, commits } of hot) {
    why.set(path, commits < 2 ? '' : `${path} changed in ${commits} commits of the last 90 days.`);
  }
  return { files: hot.map(({ path }) => path), why };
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
      taken.push(...queues.flatMap((queue) => queue[n] ?? []));
    }
    return taken.slice(0, TRIES_MAX);
  });
}

await main(probe);
