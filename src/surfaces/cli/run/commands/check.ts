/**
 * `skein check`: judges the working tree, a branch or a range like an agent's change in a run, and
 * changes nothing.
 */
import type { CheckOptions, CheckReport } from '../../../../features/runs/index.ts';
import { ProblemError, unwrap } from '../../../../platform/problem.ts';
import { evidenceDocument } from '../../../shared/evidence-schema.ts';
import type { Parsed } from '../../../shared/flags.ts';
import type { CheckDocument } from '../../../shared/schema.ts';
import { verdictDocument } from '../../../shared/summary.ts';
import {
  EXIT,
  type ExitCode,
  problemDocument,
  type Reply,
  type Surface,
} from '../../../shared/surface.ts';
import { checkLines, checkMarkdown, earlyVerdict, problemMarkdown } from '../check-text.ts';

const STAGES = {
  baseline: 'running the checks on the base',
  change: 'running the checks on the change',
} as const;

export async function checkCommand(flags: Parsed, surface: Surface): Promise<ExitCode | Reply> {
  const isMarkdown = flags.on('markdown');
  if (isMarkdown && flags.on('json')) {
    throw new ProblemError({
      kind: 'usage',
      what: '--markdown cannot be combined with --json',
      next: 'remove one of them',
    });
  }
  // An unset shell variable must not silently select the working tree.
  if (flags.words[0] === '') {
    throw new ProblemError({
      kind: 'usage',
      what: 'the argument is empty',
      next: 'name a branch, a commit or a range',
    });
  }
  const interrupt = new AbortController();
  const stopListening = surface.onSignal(() => interrupt.abort());
  const onStage = (stage: keyof typeof STAGES): void => {
    if (surface.stderr.isTTY) surface.stderr.write(`${STAGES[stage]}\n`);
  };
  const exitCode = (report: CheckReport): ExitCode =>
    fails(report, flags.text('fail-on') ?? 'held') ? 1 : 0;
  const onVerdict = (report: CheckReport): void =>
    surface.stderr.write(`${earlyVerdict(report, exitCode(report))}\n`);
  const options = {
    ...checkOptions(flags),
    cwd: surface.cwd,
    signal: interrupt.signal,
    onStage,
    onVerdict,
  };
  const checked = await surface
    .openRuns(surface.cwd)
    .then(async (runs) => (runs.ok ? runs.value.check(options) : runs))
    .finally(stopListening);
  if (isMarkdown) {
    surface.stdout.write(
      checked.ok
        ? checkMarkdown(checked.value, exitCode(checked.value))
        : problemMarkdown(problemDocument(checked.problem)),
    );
    return checked.ok ? exitCode(checked.value) : EXIT[checked.problem.kind];
  }
  const report = unwrap(checked);
  const exit = exitCode(report);
  return {
    document: checkDocument(report, exit),
    text: (style) => checkLines(report, exit, style),
    exit,
  };
}

/** `Runs.check` validates the values, with the same messages as `skein run`. */
function checkOptions(flags: Parsed): CheckOptions {
  const given = {
    change: flags.words[0] ?? null,
    base: flags.text('base'),
    message: flags.text('message'),
    reproduction: flags.all('reproduction'),
    reproductionCommand: flags.text('reproduction-command'),
    reviewer: flags.text('reviewer'),
    maxCostUsd: flags.number('max-cost'),
    checks: flags.all('check'),
    allow: flags.all('allow'),
    hold: flags.all('hold'),
    require: flags.text('require'),
    evidence: flags.text('evidence'),
    passEnv: flags.all('pass-env'),
    access: {
      read: flags.all('sandbox-read'),
      files: flags.all('sandbox-file'),
      services: flags.all('sandbox-service'),
    },
    rerun: flags.on('rerun'),
  };
  return Object.fromEntries(Object.entries(given).filter(([, value]) => value !== null));
}

/** Any other hold is a question for a person, which need not stop a script. */
function fails(
  { verdict, isIncomplete, lacksRequiredLabel }: CheckReport,
  failOn: string,
): boolean {
  return (
    verdict === 'rejected' ||
    (verdict === 'held' && (failOn === 'held' || isIncomplete || lacksRequiredLabel))
  );
}

function checkDocument(report: CheckReport, exit: ExitCode): CheckDocument {
  const { verdict, base, change, filesTotal, evidence } = report;
  return {
    schema: 'skein.check.v1',
    ok: exit === 0,
    exit,
    verdict,
    label: evidence?.label ?? null,
    base,
    change,
    ranBase: report.ranBase,
    filesTotal,
    files: [...report.files],
    verdicts: report.verdicts.map(verdictDocument),
    violations: [...report.violations],
    failure: report.failure,
    needsReview: [...report.reasons],
    ...(report.unusable.length === 0 ? {} : { unusable: [...report.unusable] }),
    allowed: [...report.allowed],
    flagged: [...report.flagged],
    verifiedBy: [...report.verifiedBy],
    newTests: [...report.newTests],
    ...(evidence === null ? {} : { evidence: evidenceDocument(evidence) }),
    ...(report.review && { review: { ...report.review, files: [...report.review.files] } }),
    flaky: [...report.flaky],
    notes: [...report.notes],
  };
}
