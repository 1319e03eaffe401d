/** The commands that show what Skein has learned from runs. */
import type { Commands } from './command.ts';

export const LEARNED: Commands = {
  agents: {
    usage: '[list | show | reset] [agent]',
    argumentsMax: 2,
    summary: 'Show the cards and reputations of coding agents',
    description: [
      'Lists the agents that `skein.yaml` defines or that have worked in this repository. A score goes from 0 to 1 and starts at 0.5. It comes from check results, cost and later reverts.',
    ],
    subcommands: [
      ['list', 'List the agents, the highest score first (default)'],
      ['show <agent>', "Explain an agent's score"],
      ['reset <agent>', 'Stop counting its earlier attempts'],
    ],
    flags: {},
    examples: [
      ['skein agents', 'Compare the agents'],
      ['skein agents show claude', 'See where a score comes from'],
    ],
    guide: 'guides/reputation.md',
    load: () => import('../run/commands/agents.ts'),
  },
  skills: {
    usage: '[list | show | accept | reject] [skill]',
    argumentsMax: 2,
    summary: 'Review skills proposed from recurring failures',
    description: [
      'When the same failure occurs in two tasks and a retry fixes it, Skein proposes a `SKILL.md` file that shows the fix. Proposals stay in `.skein/skills/` until you accept them. The start of a name is enough if it is unique.',
    ],
    subcommands: [
      ['list', 'List the skills, proposals first (default)'],
      ['show <skill>', 'Print its `SKILL.md`'],
      ['accept <skill>', 'Copy it into the working tree, for you to commit'],
      ['reject <skill>', 'Stop proposing it'],
    ],
    flags: {
      dir: {
        type: 'string',
        value: 'DIR',
        help: 'accept: directory of skills, relative to the repository',
        default: '.agents/skills',
      },
    },
    examples: [
      ['skein skills', 'List the proposals'],
      ['skein skills accept avoid-missing --dir .claude/skills', 'Accept one for Claude Code'],
    ],
    guide: 'guides/skills.md',
    load: () => import('../run/commands/skills.ts'),
  },
};
