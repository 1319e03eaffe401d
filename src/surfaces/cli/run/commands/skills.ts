/** `skein skills`: lists, shows, accepts and rejects the skills that were proposed from recurring failures. */
import { dirname, relative } from 'node:path';
import {
  acceptSkill,
  listSkills,
  readSkill,
  rejectSkill,
  type Skill,
  SKILLS_DIRECTORY,
  skillSite,
} from '../../../../features/run/skills/proposals.ts';
import { shellWord } from '../../../../core/kernel/shell-quote.ts';
import { type Parsed, usage } from '../../../shared/flags.ts';
import { hint } from '../../../shared/nearest.ts';
import { emit, type ExitCode, fail, type Surface, wantsJson } from '../../../shared/surface.ts';
import { clean, plural, type Style, wrap } from '../../../shared/terminal.ts';

const ACTIONS = ['list', 'show', 'accept', 'reject'];

export async function verb(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  const wrong = (what: string, next: string): ExitCode => fail(surface, json, usage(what, next).problem);
  const [action = 'list', name = ''] = flags.words;
  const directory = flags.text('dir');
  if (!ACTIONS.includes(action))
    return wrong(`skein skills has no subcommand "${action}"${hint(action, ACTIONS)}`, `skein skills [${ACTIONS.join('|')}]`);
  if (action === 'list' && name !== '') return wrong('skein skills list takes no name', 'skein skills show NAME');
  if (action !== 'list' && name === '') return wrong(`skein skills ${action} needs the name of a skill`, 'skein skills');
  if (directory !== null && (action !== 'accept' || directory === ''))
    return wrong('--dir takes a directory, and applies only to accept', 'skein skills accept NAME --dir .claude/skills');
  const here = await surface.openFleet(surface.cwd);
  if (!here.ok) return fail(surface, json, here.problem);
  const site = skillSite(here.value.repository);
  const listed = await listSkills(site);
  if (!listed.ok) return fail(surface, json, listed.problem);
  const { skills, unreadable } = listed.value;
  if (action === 'list') {
    emit(surface, json, { schema: 'skein.skills.v1', skills, unreadable }, (style) => [
      ...listText(skills, style),
      ...unreadable.map((line) => `not counted: ${clean(line)}`),
    ]);
    return 0;
  }
  const matches = skills.filter((each) => each.name.startsWith(name));
  const skill = matches.find((each) => each.name === name) ?? (matches.length === 1 ? matches[0] : undefined);
  if (skill === undefined) {
    const what = matches.length === 0 ? `there is no skill "${name}"` : `"${name}" is the start of ${matches.length} skill names`;
    return wrong(what, 'skein skills');
  }
  if (action === 'show') {
    const text = await readSkill(skill);
    if (!text.ok) return fail(surface, json, text.problem);
    emit(surface, json, { schema: 'skein.skill.v1', ...skill, text: text.value }, (style) => [
      style.paint('dim', clean(relative(surface.cwd, skill.path))),
      ...text.value.trimEnd().split(/\r?\n/).map(clean),
    ]);
    return 0;
  }
  const decided = await (action === 'accept'
    ? acceptSkill(site, skill, directory ?? SKILLS_DIRECTORY)
    : rejectSkill(site, skill));
  if (!decided.ok) return fail(surface, json, decided.problem);
  const written = decided.value;
  const state = written === null ? 'rejected' : 'accepted';
  emit(surface, json, { schema: 'skein.skill-decision.v1', name: skill.name, state, written }, () => {
    if (written === null) return [`${skill.name} is rejected and will not be proposed again`];
    const path = clean(relative(surface.cwd, written));
    return [`wrote ${path}`, `agents see it once it is committed: git add ${shellWord(dirname(path))} && git commit`];
  });
  return 0;
}

function listText(skills: readonly Skill[], style: Style): string[] {
  if (skills.length === 0) return ['no skills proposed: no failure has occurred in two tasks and been fixed by a retry'];
  const lines = skills.flatMap(({ name, state, failure, tasks, fixed, runs }) => [
    `${style.paint('strong', name)}  ${state}`,
    ...(failure === null
      ? []
      : [
          ...wrap(style, clean(failure), 2),
          style.paint('dim', `  ${plural(tasks, 'task')} in ${plural(runs.length, 'run')}, ${fixed} fixed by a retry`),
        ]),
  ]);
  return skills[0]!.state === 'proposed' ? [...lines, '', `skein skills show ${skills[0]!.name}`] : lines;
}
