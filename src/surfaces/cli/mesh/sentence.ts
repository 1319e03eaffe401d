/** `skein mesh "..."`: sends a natural-language request to the mesh. If a model is named, it translates the sentence first. */
import { callMesh, meshIsLive, type SentenceModel, translateSentence } from '../../../compat/mesh/index.ts';
import { findProjectRoot, type Outcome } from '../../../platform/index.ts';
import { ProblemError } from '../../../platform/problem.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import { type ExitCode, skeinFile, type Surface } from '../../shared/surface.ts';
import { askMesh, memberCommandsIfFleet } from './client.ts';

export async function sendSentence(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const text = flags.words.join(' ');
  if ((await memberCommandsIfFleet(flags, surface)) !== null) {
    return (await import('./member-sentence.ts')).sendSentenceToMembers(text, flags, surface);
  }
  const place = findProjectRoot(surface.cwd);
  const name = flags.text('model') ?? (surface.env['SKEIN_MESH_MODEL'] || 'none');
  // Without a running mesh the request will fail, so do not pay for a model call.
  if (name === 'none' || !meshIsLive(place)) return askMesh({ verb: 'say', text }, flags, surface);
  const model = await modelNamed(name, place);
  const request = model.ok ? await translateSentence(text, model.value, surface) : model;
  if (request.ok) return askMesh(request.value, flags, surface);
  // An empty request cancels the plan that awaits "do it", as any refused sentence does.
  await callMesh(place, { verb: 'say', calls: [] });
  throw new ProblemError(request.problem);
}

async function modelNamed(name: string, project: string): Promise<Outcome<SentenceModel>> {
  if (name.includes('/')) return { ok: true, value: { model: name.replace(/^model:/, '') } };
  const file = await skeinFile(project);
  if (!file.ok) return file;
  const entry = new Map(Object.entries(file.value.agents ?? {})).get(name);
  if (entry !== undefined && 'model' in entry) return { ok: true, value: entry };
  return usage(`"${name}" is neither PROVIDER/NAME nor a model agent of skein.yaml`, 'skein help mesh');
}
