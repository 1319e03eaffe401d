/**
 * Translates the jobs of GitHub Actions that judge a pull request or a branch. Gitea and Forgejo
 * use the same format.
 */
import { posix } from 'node:path';
import { table, type Table } from '../../../../workspace/io/environment/install/files.ts';
import type { Tree } from '../../detection/tree.ts';
import { declareService, portOfMapping, withOwnPorts } from '../addresses.ts';
import { mayHold, resolve, UNKNOWN } from './expressions.ts';
import { conditionReason, defaultInputs, readVariables, StepList } from './github-steps.ts';
import { chooseRows, matrixRows, type Variant } from './matrix.ts';
import { readYaml } from './read-yaml.ts';
import {
  asText,
  asTexts,
  DEPLOYS,
  isOtherSystem,
  leftOutJob,
  MAY_FAIL,
  OTHER_SYSTEM,
  TEMP,
  type TranslatedJob,
  WORKSPACE,
} from './translation.ts';

/** A workflow, with the event and the inputs for which it runs. */
interface Call {
  readonly tree: Tree;
  readonly file: string;
  readonly workflow: Table;
  readonly github: Table;
  readonly inputs: Table;
  readonly depth: number;
}

const WORKFLOW_FILE = /^\.(?:github|gitea|forgejo)\/workflows\/[^/]+\.ya?ml$/;
/** Every job has the token. */
const SECRET = /\bsecrets\.(?!GITHUB_TOKEN\b)/;
/** GitHub's own limit. */
const CALL_DEPTH_MAX = 10;

export async function githubJobs(tree: Tree): Promise<TranslatedJob[]> {
  const jobs: TranslatedJob[] = [];
  const workflows: { file: string; workflow: Table; triggers: Table }[] = [];
  for (const file of tree.treeFiles.filter((path) => WORKFLOW_FILE.test(path))) {
    const read = await readYaml(tree, file);
    if (typeof read === 'string') jobs.push(leftOutJob(posix.basename(file), file, read));
    else workflows.push({ file, workflow: read.content, triggers: changeTriggers(read.content) });
  }

  const hasPullRequests = workflows.some(({ triggers }) => judgesPullRequests(triggers));
  for (const { file, workflow, triggers } of workflows) {
    const events = eventContexts(triggers, hasPullRequests);
    for (const id of Object.keys(table(workflow.jobs))) {
      // A job that skips pull requests still judges the branch.
      let found: TranslatedJob[] = [];
      for (const github of events) {
        if (found.some(({ skip }) => skip === undefined)) break;
        found = await translateJob({ tree, file, workflow, github, inputs: {}, depth: 0 }, id);
        const isAfterMerge = hasPullRequests && github.event_name === 'push';
        if (isAfterMerge && SECRET.test(JSON.stringify([workflow.env, table(workflow.jobs)[id]]))) {
          found = found.map((job) => ({ ...job, isPrivileged: true }));
        }
      }
      const trigger =
        events.length === 0 ? otherTrigger(triggers, table(table(workflow.jobs)[id])) : undefined;
      jobs.push(
        ...(trigger === undefined ? found : [leftOutJob(id, file, `starts only on ${trigger}`)]),
      );
    }
  }
  return jobs;
}

function readTriggers(on: unknown): Table {
  return typeof on === 'string' || Array.isArray(on)
    ? Object.fromEntries(asTexts(on).map((event) => [event, null]))
    : table(on);
}

/** `pull_request_target` runs the base's code, unless a step checks out the pull request's. */
function changeTriggers({ on, jobs }: Table): Table {
  const triggers = readTriggers(on);
  const readsChange =
    'pull_request_target' in triggers &&
    /"ref":"[^"]*(?:pull_request\.(?:head|merge)|refs\/pull)/.test(JSON.stringify(jobs));
  return readsChange ? { pull_request: triggers.pull_request_target, ...triggers } : triggers;
}

/** Names the event of a pull request, such as a label, on which a job reads the code. */
function otherTrigger(triggers: Table, job: Table): string | undefined {
  const event = ['pull_request', 'pull_request_target'].find((name) => name in triggers);
  if (event === undefined || !/\/checkout@|\/workflows\//.test(JSON.stringify(job))) {
    return undefined;
  }
  return [event, ...asTexts(table(triggers[event]).types)].join(' ');
}

function judgesPullRequests(triggers: Table): boolean {
  const types = asTexts(table(triggers.pull_request).types ?? 'opened');
  return (
    'pull_request' in triggers && types.some((type) => type === 'opened' || type === 'synchronize')
  );
}

/** Returns the context `github` of each event by which the workflow judges a change. */
function eventContexts(triggers: Table, hasPullRequests: boolean): Table[] {
  const {
    branches,
    tags,
    'tags-ignore': otherTags,
    'branches-ignore': otherBranches,
  } = table(triggers.push);
  const isForTags = (tags ?? otherTags) !== undefined && (branches ?? otherBranches) === undefined;
  // Where pull requests have workflows, one for other branches than the main one publishes or
  // maintains something.
  const patterns = asTexts(branches ?? '*');
  const pushed =
    patterns.find((pattern) => /^(?:main|master|\*+)$/.test(pattern)) ??
    (hasPullRequests ? undefined : patterns[0]);
  const branch = pushed === undefined || pushed.includes('*') ? 'main' : pushed;

  const repository = {
    default_branch: branch,
    full_name: UNKNOWN,
    name: UNKNOWN,
    fork: false,
    private: UNKNOWN,
  };
  const common = {
    workspace: WORKSPACE,
    sha: 'HEAD',
    actor: 'skein',
    ref_type: 'branch',
    ...Object.fromEntries(['run_id', 'run_number', 'run_attempt'].map((key) => [key, '1'])),
    ...Object.fromEntries(
      ['repository', 'repository_owner', 'repository_id', 'server_url'].map((key) => [
        key,
        UNKNOWN,
      ]),
    ),
  };
  const head = { sha: 'HEAD', ref: 'change', repo: repository };
  const pull_request = {
    number: 1,
    draft: false,
    labels: [],
    head,
    base: { sha: UNKNOWN, ref: branch, repo: repository },
  };
  const contexts: Table[] = [];
  if (judgesPullRequests(triggers)) {
    const event = { action: 'synchronize', number: 1, pull_request, repository };
    const refs = {
      ref: 'refs/pull/1/merge',
      ref_name: '1/merge',
      head_ref: 'change',
      base_ref: branch,
    };
    contexts.push({ ...common, ...refs, event_name: 'pull_request', event });
  }
  const onBranch = {
    ...common,
    ref: `refs/heads/${branch}`,
    ref_name: branch,
    event: { repository, before: UNKNOWN },
  };
  if ('merge_group' in triggers) contexts.push({ ...onBranch, event_name: 'merge_group' });
  if ('push' in triggers && !isForTags && pushed !== undefined) {
    contexts.push({ ...onBranch, event_name: 'push' });
  }
  return contexts;
}

async function translateJob(call: Call, id: string): Promise<TranslatedJob[]> {
  const { file, workflow, github, inputs } = call;
  const job = table(table(workflow.jobs)[id]);
  const needs = Object.fromEntries(
    asTexts(job.needs).map((name) => [name, { result: 'success', outputs: UNKNOWN }]),
  );
  const contexts = { github, inputs, needs, secrets: {}, vars: {} };
  if (job.environment !== undefined) return [leftOutJob(id, file, DEPLOYS)];
  if (!mayHold(job.if, contexts)) return [leftOutJob(id, file, conditionReason(job.if))];

  const matrix = resolve(table(job.strategy).matrix, contexts);
  const variants: Variant[] = [];
  for (const row of matrixRows(table(matrix))) {
    const strategy = { 'job-index': 0, 'job-total': 1 };
    const own = { ...contexts, strategy, matrix: matrix === UNKNOWN ? UNKNOWN : row };
    const jobs =
      job.uses === undefined
        ? [await translateRow(call, id, job, own)]
        : await translateCall(call, id, job, own);
    variants.push({ row, jobs });
  }
  return chooseRows(variants, call.tree);
}

async function translateCall(
  call: Call,
  id: string,
  job: Table,
  contexts: Table,
): Promise<TranslatedJob[]> {
  const uses = asText(job.uses) ?? '';
  if (!uses.startsWith('./')) {
    return [
      leftOutJob(id, call.file, `calls ${uses.split('@')[0]}, which is in another repository`),
    ];
  }
  const file = posix.normalize(uses);
  const read =
    call.depth < CALL_DEPTH_MAX ? await readYaml(call.tree, file) : `${file} is called in a cycle`;
  if (typeof read === 'string') return [leftOutJob(id, call.file, read)];

  const workflow = read.content;
  const declared = table(readTriggers(workflow.on).workflow_call).inputs;
  const inputs = { ...defaultInputs(declared, contexts), ...table(resolve(job.with, contexts)) };
  const jobs: TranslatedJob[] = [];
  for (const inner of Object.keys(table(workflow.jobs))) {
    for (const called of await translateJob(
      { ...call, workflow, inputs, depth: call.depth + 1 },
      inner,
    )) {
      jobs.push({
        ...called,
        name: `${id}/${called.name}`,
        inputs: (called.inputs ?? []).map((name) => `${id}/${name}`),
      });
    }
  }
  return jobs;
}

async function translateRow(
  { tree, file, workflow }: Call,
  id: string,
  job: Table,
  given: Table,
): Promise<TranslatedJob> {
  const machine = JSON.stringify(resolve(job['runs-on'] ?? '', given));
  if (isOtherSystem(machine)) return leftOutJob(id, file, OTHER_SYSTEM);
  if (resolve(job['continue-on-error'], given) === true) return leftOutJob(id, file, MAY_FAIL);

  const runner = {
    os: /macos/i.test(machine) ? 'macOS' : 'Linux',
    arch: process.arch.toUpperCase(),
    temp: TEMP,
    workspace: TEMP,
  };
  const container = resolve(job.container, given);
  const outer = { ...given, runner, env: readVariables(workflow.env, given) };
  const variables = {
    ...outer.env,
    ...readVariables(table(container).env, outer),
    ...readVariables(job.env, outer),
  };

  const declared = Object.entries(
    table(resolve(job.services, { ...outer, env: variables })),
  ).flatMap(([name, service]) => {
    const image = asText(table(service).image ?? service) ?? '';
    // A job in a container reaches a service by its name, on the container's own port.
    const mappings = container ? [] : asTexts(table(service).ports);
    const env = readVariables(table(service).env, outer);
    return image === ''
      ? []
      : {
          ...declareService([name], image, env, mappings, asTexts(table(service).command)),
          mappings,
        };
  });
  const services = Object.fromEntries(
    declared.map(({ aliases, mappings, ciPort }) => {
      const ports = { [ciPort]: ciPort, ...Object.fromEntries(mappings.map(portOfMapping)) };
      return [aliases[0]!, { id: UNKNOWN, ports }];
    }),
  );
  const inJob = { ...outer, job: { status: 'success', services } };
  const env = { ...variables, ...readVariables(job.env, inJob) };
  const contexts = { ...inJob, env };

  const defaults = table(
    resolve(
      { ...table(table(workflow.defaults).run), ...table(table(job.defaults).run) },
      contexts,
    ),
  );
  const list = new StepList(tree, { ...defaults, 'timeout-minutes': job['timeout-minutes'] });
  await list.add(job.steps, contexts);
  return {
    name: id,
    file,
    ...withOwnPorts([...declared, ...list.servers], env, list.steps),
    omitted: list.omitted,
    inputs: list.downloadsFiles ? asTexts(job.needs) : [],
  };
}
