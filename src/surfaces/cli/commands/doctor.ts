/** `skein doctor`: checks prerequisites and suggests fixes. Changes nothing. */
import type { Fleet, Finding } from '../../../features/repo/index.ts';
import { requestOf, settingsOf } from '../config/config.ts';
import type { Parsed } from '../../shared/flags.ts';
import type { DoctorDocument } from '../../shared/schema.ts';
import { endOf, haltWords } from '../../shared/summary.ts';
import { emit, type ExitCode, skeinFile, type Surface, wantsJson } from '../../shared/surface.ts';
import { beside, clean, pad, plural, type Style, symbol, wrap } from '../../shared/terminal.ts';

const LINES_MAX = 6; // of one finding; the document has all of it
/** Programs match on `about`, so its values stay as released and only the terminal shows a better label. */
const LABELS: ReadonlyMap<string, string> = new Map([['at once', 'concurrency']]);

export async function verb(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const { examineMachine, missing } = await import('../../../features/repo/doctor.ts');
  const [machine, opened] = await Promise.all([examineMachine(surface.cwd), surface.openFleet(surface.cwd)]);
  // Without git there is no repository either: once is enough.
  const isSaid = !opened.ok && machine.some(({ state, next }) => state === 'missing' && next === opened.problem.next);
  const here = opened.ok
    ? await examineHere(opened.value, flags, surface)
    : isSaid
      ? []
      : [missing('repository', opened.problem)];
  const findings = [...here, ...machine];
  const fit = findings.every(({ state }) => state !== 'missing');
  const repository = opened.ok ? opened.value.repository : null;
  const document: DoctorDocument = { schema: 'skein.doctor.v1', fit, repository, versions: surface.versions, findings };
  emit(surface, wantsJson(surface, flags.on('json')), document, (style) => page(document, style));
  return fit ? 0 : 4;
}

async function examineHere(fleet: Fleet, flags: Parsed, surface: Surface): Promise<readonly Finding[]> {
  const { examineHome, examinePlan, missing } = await import('../../../features/repo/doctor.ts');
  const file = await skeinFile(fleet.repository);
  const settings = settingsOf(flags, surface.env, file.ok ? file.value : {});
  const request = file.ok && settings.ok ? requestOf(surface.cwd, flags, surface.env, file.value, settings.value) : null;
  const wrong = [file, settings, request].find((one) => one?.ok === false);
  const plan =
    wrong?.ok === false
      ? [missing('settings', wrong.problem)]
      : request?.ok === true
        ? examinePlan(await fleet.prepare(request.value))
        : [];
  const { findings, halts } = await examineHome(fleet.repository, await fleet.list(), surface.now());
  const held = halts.map((halt): Finding => ({ about: 'halt', state: 'less', what: haltWords(halt), next: endOf(halt) }));
  return [...held, ...findings, ...plan];
}

function page({ fit, repository, findings: all }: DoctorDocument, style: Style): string[] {
  const findings = all.map((finding) => ({ ...finding, about: LABELS.get(finding.about) ?? finding.about }));
  const needy = findings.filter(({ state }) => state !== 'fit');
  const sound = findings.filter(({ state }) => state === 'fit');
  const warnings = needy.filter(({ state }) => state === 'less').length;
  const verdict = [
    fit ? 'ready' : `not ready: ${plural(needy.length - warnings, 'problem')}`,
    ...(warnings === 0 ? [] : [plural(warnings, 'warning')]),
  ].join(', ');
  const width = 2 + Math.max(...findings.map(({ about }) => about.length));
  return [
    `${style.paint(fit ? 'strong' : 'alarm', verdict)}${repository === null ? '' : `  ${style.paint('dim', clean(repository))}`}`,
    ...[...needy]
      .toSorted((a, b) => Number(a.state === 'less') - Number(b.state === 'less'))
      .flatMap((one) => ['', ...needyLines(one, style)]),
    '',
    ...sound.flatMap(({ about, what }) =>
      beside(style, `  ${symbol(style, 'landed')} ${pad(clean(about), width)}`, width + 4, clean(what), LINES_MAX).map((line) =>
        style.paint('dim', line),
      ),
    ),
  ];
}

function needyLines({ about, state, what, next }: Finding, style: Style): string[] {
  const mark = style.paint('alarm', symbol(style, state === 'missing' ? 'refused' : 'open'));
  return [
    `  ${mark} ${style.paint('strong', clean(about))}`,
    ...wrap(style, clean(what), 4),
    ...(next === '' ? [] : [`    ${style.paint('dim', 'next:')}  ${clean(next)}`]), // whole, so that it can be copied
  ];
}
