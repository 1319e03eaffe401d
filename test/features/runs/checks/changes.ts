/**
 * A real repository whose changes are checked one after the other, by the activities of a run and
 * against an advancing baseline.
 */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { runChecks } from '../../../../src/features/runs/checks/run-checks.ts';
import type { WorkTableOptions } from '../../../../src/features/runs/activity-options.ts';
import type { work } from '../../../../src/features/runs/contracts/index.ts';
import { detectChecks, type ChecksConfig } from '../../../../src/features/runs/checks/io/index.ts';
import { readTree } from '../../../../src/features/runs/workspace/io/index.ts';
import { direct, type Exec } from '../../../../src/runtime/embedded/index.ts';
import { Repository } from './repository.ts';

type Files = Record<string, string | null>;
type Options = Partial<work.CheckPayload> & {
  depth?: work.EvidenceRequest['depth'];
  claims?: string[];
  altersChecks?: boolean;
  title?: string;
};

/** `sandbox` is only what the activities are told: programs run directly. */
export async function project(
  files: Record<string, string>,
  checks?: ChecksConfig['checks'],
  sandbox: work.RunSpec['sandbox'] = 'none',
  /** The checks that an earlier release stored for the run. */
  stored?: work.CheckSpec[],
) {
  const repository = await Repository.make(files);
  /** Every program that was started: a shell line, or `git`. */
  const started: string[] = [];
  const exec: Exec = (argv, options) => {
    started.push(argv[0] === '/bin/sh' ? argv[2]!.replace(/^.*hooks\.sh'; /, '') : argv[0]!);
    return direct(argv, options);
  };
  // The key names a temporary directory, which tests that run side by side must not share.
  const io = repository.io(repository.home, exec);
  const commitOf = (tree: string) => repository.git(['commit-tree', tree, '-m', 'change']);
  let tip = commitOf(repository.tree());
  const specs =
    stored ??
    (
      await detectChecks(repository.top, await readTree(io, repository.top, tip), {
        sandbox,
        ...(checks && { checks }),
      })
    ).checks;
  const plan = { base: tip, checks: specs, sandbox };
  const table = runChecks({
    places: repository.places,
    passEnv: [],
    say: () => {},
    plan: () => plan,
  } as unknown as WorkTableOptions);
  const baseline = await table.baseline(
    { ...repository.baseline(repository.tree(), specs), sandbox },
    io,
  );
  let against = {
    blob: baseline.blob,
    unusable: baseline.unusable?.map(({ check }) => check) ?? ([] as readonly string[]),
  };
  let last: { commit: string; result: work.CheckResult } | null = null;

  /** Checks these edits on top of what has landed; null deletes a file. */
  async function change(
    edits: Files,
    { claims = [], altersChecks = true, title, depth, ...more }: Options = {},
  ): Promise<work.CheckResult> {
    for (const [path, text] of Object.entries(edits)) {
      await (text === null ? rm(join(repository.top, path)) : repository.write({ [path]: text }));
    }
    const tree = repository.tree();
    repository.git(['read-tree', '--reset', '-u', tip]);
    const commit = commitOf(tree);
    started.length = 0;
    const payload: work.CheckPayload = {
      ...repository.baseline(tree, specs),
      task: 't',
      fence: 1,
      commit,
      taskChecks: [],
      mends: [],
      baseline: against.blob,
      unusable: against.unusable,
      unstable: baseline.unstable,
      serial: false,
      sandbox,
      single: {
        parent: tip,
        claims,
        altersChecks,
        ...(title === undefined ? {} : { asked: { title, text: '' } }),
      },
      ...(depth === undefined ? {} : { evidence: { parent: tip, depth } }),
      ...more,
    };
    last = { commit, result: await table.check(payload, io) };
    return last.result;
  }

  function land(): void {
    tip = last!.commit;
    against = last!.result.next ?? against;
    repository.git(['read-tree', '--reset', '-u', tip]);
  }
  return { repository, baseline, change, land, started, io };
}

/** What a result says, in the form that tests compare. */
export function outcome({
  violations,
  review = [],
  verifiedBy = [],
  newTests = [],
}: work.CheckResult): string[] {
  return [
    ...violations.map(({ rule, detail }) => `${rule} ${detail}`),
    ...review.map(({ kind, detail }) => `${kind} ${detail}`),
    ...verifiedBy.map((name) => `verified ${name}`),
    ...newTests.map((name) => `new test ${name}`),
  ];
}
