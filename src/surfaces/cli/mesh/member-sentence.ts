/**
 * `skein mesh "..."` for the members of a fleet: answers a natural-language request. The topic and
 * the pending plan are stored in the operator's state directory for five minutes, so that a
 * following "do it" can refer to them.
 */
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { sha256Hex } from '../../../core/kernel/index.ts';
import { createMeshClient } from '../../../features/fleet/client/connect.ts';
import { gatherThrough } from '../../../features/fleet/mesh/gather/gather-client.ts';
import {
  answerSentence,
  type MeshConversation,
  type TextChange,
} from '../../../features/fleet/mesh/sentences.ts';
import type { Reading } from '../../../features/fleet/mesh/natural-language/grammar.ts';
import { createStateDirectory, findProjectRoot } from '../../../platform/index.ts';
import { unwrap } from '../../../platform/problem.ts';
import type { Parsed } from '../../shared/flags.ts';
import { resolveHome } from '../../shared/home.ts';
import { emit, type ExitCode, skeinFile, type Surface } from '../../shared/surface.ts';
import { clean } from '../../shared/terminal.ts';
import { readClusterAddress } from '../cluster/address.ts';
import { withFleet } from '../fleet/running-fleet.ts';
import { runVerb } from './member-texts.ts';
import { announcePeople } from './people-notice.ts';

const REMEMBERED_MS = 300_000;

export function sendSentence(text: string, flags: Parsed, surface: Surface): Promise<ExitCode> {
  return withFleet('mesh', flags, surface, async (connection, json) => {
    const { name: fleet } = connection.fleet;
    const home = unwrap(resolveHome(flags, surface, { create: true }));
    // The file name depends on the database, so that a plan for one cluster cannot be confirmed on
    // another with the same fleet name.
    const fleetKey = sha256Hex(
      JSON.stringify([fleet, unwrap(readClusterAddress(flags, surface))?.store]),
    ).slice(0, 8);
    const file = join(home, `mesh-conversation-${fleetKey}.json`);
    const before = takeConversation(file, surface.now());
    const model = flags.text('model') ?? (surface.env['SKEIN_MESH_MODEL'] || 'none');
    createStateDirectory(home);
    const gather = gatherThrough(connection, announcePeople(surface));
    const mesh = createMeshClient(connection, gather);
    const exits: ExitCode[] = [];
    const send = async ({
      method,
      text: sent,
      names,
      sample,
    }: TextChange): Promise<readonly string[]> => {
      const { exit, lines } = await runVerb(mesh, method, sent, {
        ...(names && { members: names }),
        ...(sample && { sample }),
      });
      exits.push(exit);
      return lines;
    };
    const translate = async (sentence: string): Promise<Reading> => {
      const { translateSentence } = await import('../../../operations/sentence-model.ts');
      const settings = unwrap(await skeinFile(findProjectRoot(surface.cwd)));
      return translateSentence(sentence, model, connection, { ...surface, file: settings });
    };
    const answering = answerSentence(
      mesh,
      text,
      before,
      send,
      model === 'none' ? undefined : translate,
    );
    await Promise.allSettled([answering]);
    await gather.idle();
    const { says, ...after } = await answering;
    writeFileSync(file, JSON.stringify({ ...after, until: surface.now() + REMEMBERED_MS }), {
      mode: 0o600,
    });
    emit(surface, json, { schema: 'skein.mesh-sentence.v1', fleet, says, plan: after.plan }, () =>
      says.map((line) => clean(line)),
    );
    return exits.find((exit) => exit !== 0) ?? 0;
  });
}

/**
 * Reads the stored conversation and deletes the file, because a plan can be confirmed only by the
 * next sentence.
 */
function takeConversation(file: string, now: number): MeshConversation {
  try {
    const stored = JSON.parse(readFileSync(file, 'utf8')) as MeshConversation & {
      readonly until: number;
    };
    rmSync(file);
    if (stored.until > now) return stored;
  } catch {
    // There is no stored conversation, or another command has taken it.
  }
  return { topic: [], plan: [] };
}
