/**
 * Defines the goal `--goal codemod <rule>`, where the argument is an ast-grep rule file, one rule
 * in it (`rules.yml#id`) or a jscodeshift transform. It runs only on request.
 */
import { access } from 'node:fs/promises';
import { isAbsolute, join } from 'node:path';
import type { Goal } from '../engine/goal-types.ts';
import { programArgv } from '../programs/program-paths.ts';
import { localAgentSpec, EMPTY_PLAN, probeSpec } from '../programs/plan.ts';

const PROBE_MS = 300_000;
const AGENT_MS = 300_000;

export const codemod: Goal = {
  name: 'codemod',
  description: 'apply an ast-grep rule or a jscodeshift transform',
  runByDefault: false,
  async plan(scene) {
    const { argument, repository } = scene;
    if (argument === null || argument === '') {
      return { ...EMPTY_PLAN, notes: ['codemod needs a rule: --goal "codemod rules/x.yml"'] };
    }
    const [path = '', id] = argument.split('#');
    // An uncommitted rule file is not in the probe's checkout, so pass its absolute path in the
    // user's working tree.
    const absolute = isAbsolute(path) ? path : join(repository, path);
    const untracked =
      (await scene.read(path)) === null &&
      (await access(absolute).then(
        () => true,
        () => false,
      ));
    const ruleArgument = untracked ? `${absolute}${id === undefined ? '' : `#${id}`}` : argument;
    return {
      ...EMPTY_PLAN,
      probes: [
        probeSpec({
          name: 'codemod',
          goal: 'codemod',
          says: `matches of ${argument}`.slice(0, 200),
          argv: programArgv(import.meta.url, './probe'),
          argument: ruleArgument,
          timeout: PROBE_MS,
          // Do not cache the result, since the rule can change while the tree does not.
          keeps: false,
        }),
      ],
      agents: [
        localAgentSpec({
          name: 'codemod',
          argv: programArgv(import.meta.url, './apply'),
          timeout: AGENT_MS,
          only: 'codemod',
        }),
      ],
    };
  },
};
