/**
 * `skein skills`: lists, shows, accepts and rejects proposed skills. A *skill* is a file of
 * instructions for coding agents. Skein proposes one for a failure that keeps recurring, and
 * accepting it writes the file into the repository.
 */
import { dirname, relative } from 'node:path';
import { plural } from '../../../../core/kernel/plural.ts';
import {
  acceptSkill,
  listSkills,
  readSkill,
  rejectSkill,
  type Skill,
  SKILLS_DIRECTORY,
  skillSite,
} from '../../../../features/runs/history/skills/proposals.ts';
import { shellWord } from '../../../../core/kernel/shell-quote.ts';
import { ProblemError, unwrap } from '../../../../platform/problem.ts';
import type { Parsed } from '../../../shared/flags.ts';
import { hint } from '../../../shared/nearest.ts';
import type { Reply, Surface } from '../../../shared/surface.ts';
import { clean, type Style, wrap } from '../../../shared/terminal.ts';

const ACTIONS = ['list', 'show', 'accept', 'reject'];

export async function skillsCommand(flags: Parsed, surface: Surface): Promise<Reply> {
  const usageError = (what: string, next: string): Error =>
    new ProblemError({ kind: 'usage', what, next });
  const [action = 'list', name = ''] = flags.words;
  const directory = flags.text('dir');
  if (!ACTIONS.includes(action)) {
    throw usageError(
      `skein skills has no subcommand "${action}"${hint(action, ACTIONS)}`,
      `skein skills [${ACTIONS.join('|')}]`,
    );
  }
  if (action === 'list' && name !== '') {
    throw usageError('skein skills list takes no name', 'skein skills show NAME');
  }
  if (action !== 'list' && name === '') {
    throw usageError(`skein skills ${action} needs the name of a skill`, 'skein skills');
  }
  const runs = unwrap(await surface.openRuns(surface.cwd));
  const site = skillSite(runs.repository);
  const { skills, unreadable } = unwrap(await listSkills(site));
  if (action === 'list') {
    return {
      document: { schema: 'skein.skills.v1', skills, unreadable },
      text: (style) => [
        ...listText(skills, style),
        ...unreadable.map((line) => `not counted: ${clean(line)}`),
      ],
    };
  }
  const matches = skills.filter((each) => each.name.startsWith(name));
  const skill =
    matches.find((each) => each.name === name) ?? (matches.length === 1 ? matches[0] : undefined);
  if (skill === undefined) {
    const what =
      matches.length === 0
        ? `there is no skill "${name}"`
        : `"${name}" is the start of ${matches.length} skill names`;
    throw usageError(what, 'skein skills');
  }
  if (action === 'show') {
    const text = unwrap(await readSkill(skill));
    return {
      document: { schema: 'skein.skill.v1', ...skill, text },
      text: (style) => [
        style.paint('dim', clean(relative(surface.cwd, skill.path))),
        ...text.trimEnd().split(/\r?\n/).map(clean),
      ],
    };
  }
  const written = unwrap(
    await (action === 'accept'
      ? acceptSkill(site, skill, directory ?? SKILLS_DIRECTORY)
      : rejectSkill(site, skill)),
  );
  const state = written === null ? 'rejected' : 'accepted';
  return {
    document: { schema: 'skein.skill-decision.v1', name: skill.name, state, written },
    text: () => {
      if (written === null) return [`${skill.name} is rejected and will not be proposed again`];
      const path = clean(relative(surface.cwd, written));
      return [
        `wrote ${path}`,
        `agents see it once it is committed: git add ${shellWord(dirname(path))} && git commit`,
      ];
    },
  };
}

function listText(skills: readonly Skill[], style: Style): string[] {
  if (skills.length === 0) {
    return ['no skills proposed: no failure has occurred in two tasks and been fixed by a retry'];
  }
  const lines = skills.flatMap(({ name, state, failure: cause, tasks, fixed, runs }) => [
    `${style.paint('strong', name)}  ${state}`,
    ...(cause === null
      ? []
      : [
          ...wrap(style, clean(cause), 2),
          style.paint(
            'dim',
            `  ${plural(tasks, 'task')} in ${plural(runs.length, 'run')}, ${fixed} fixed by a retry`,
          ),
        ]),
  ]);
  return skills[0]!.state === 'proposed'
    ? [...lines, '', `skein skills show ${skills[0]!.name}`]
    : lines;
}
