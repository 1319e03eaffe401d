/** Reads the jobs that judge a change: those of CI, and over them those of `skein.yaml`. */
import { createHash } from 'node:crypto';
import { posix } from 'node:path';
import type { work } from '../../../contracts/index.ts';
import { canonicalJson } from '../../../../../core/kernel/index.ts';
import { truncate } from '../../../../../core/kernel/truncate.ts';
import type { Tree } from '../detection/tree.ts';
import { githubJobs } from './ci/github.ts';
import { GITLAB_FILE } from './ci/gitlab-config.ts';
import { gitlabJobs } from './ci/gitlab.ts';
import { leftOutJob, type TranslatedJob } from './ci/translation.ts';

const NAME_MAX = 150;

/** `notes` gets a sentence for each job of `skein.yaml` that no longer matches CI. */
export async function readJobs(
  tree: Tree,
  written: readonly work.Job[],
  notes: string[],
): Promise<TranslatedJob[]> {
  const unreadable = (file: string) => (error: Error) => [leftOutJob(file, file, error.message)];
  const found = [
    ...(await githubJobs(tree).catch(unreadable('.github/workflows'))),
    ...(await gitlabJobs(tree).catch(unreadable(GITLAB_FILE))),
  ];
  const inCi = withUniqueNames(found).map(withOrigin);

  const jobs = inCi.map((job): TranslatedJob => {
    const own =
      written.find(({ name }) => name === job.name) ??
      written.find((other) => other.skip !== undefined && isPartOf(job, other));
    if (own === undefined) return job;
    if (own.from !== undefined && own.from !== job.from) {
      notes.push(
        `CI's job ${job.name} has changed since it was written to skein.yaml: skein init --print shows it as it is now`,
      );
    }
    return {
      ...own,
      name: job.name,
      file: 'skein.yaml',
      omitted: job.omitted,
      inputs: job.inputs ?? [],
    };
  });

  const added = written.filter(
    (own) =>
      !inCi.some((job) => job.name === own.name || (own.skip !== undefined && isPartOf(job, own))),
  );
  for (const { name, from, skip } of added) {
    if ((from ?? skip) !== undefined) {
      notes.push(`skein.yaml names the job ${name}, which CI does not have`);
    }
  }
  return [
    ...jobs,
    ...added.flatMap((own) =>
      own.skip === undefined ? { ...own, file: 'skein.yaml', omitted: [] } : [],
    ),
  ];
}

/**
 * Whether the job is a row of the other's matrix, or a job of the workflow that the other calls.
 */
function isPartOf(job: work.Job, { name }: work.Job): boolean {
  return job.name.startsWith(`${name} (`) || job.name.startsWith(`${name}/`);
}

/** Jobs of different workflows may share a name. Each then gets its workflow's name in front. */
function withUniqueNames(jobs: readonly TranslatedJob[]): TranslatedJob[] {
  const qualified = (name: string, file: string): string =>
    jobs.some((other) => other.name === name && other.file !== file)
      ? `${posix.parse(file).name}/${name}`
      : name;
  const taken = new Set<string>();
  return jobs.map((job) => {
    const first = truncate(qualified(job.name, job.file), NAME_MAX);
    let name = first;
    for (let count = 2; taken.has(name); count += 1) name = `${first} ${count}`;
    taken.add(name);
    return { ...job, name, inputs: (job.inputs ?? []).map((input) => qualified(input, job.file)) };
  });
}

function withOrigin(job: TranslatedJob): TranslatedJob {
  const { file, services, env, steps, skip = null } = job;
  const hash = createHash('sha256')
    .update(canonicalJson({ services, env, steps, skip }))
    .digest('hex');
  return { ...job, from: `${file}@${hash.slice(0, 8)}` };
}
