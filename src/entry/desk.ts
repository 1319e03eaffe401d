/** The command interpreter of the standalone mesh. A program that does not use it does not load its code. */
import type * as Commands from '../compat/mesh/commands.ts';
import { requiredOnUse } from '../platform/required-on-use.ts';

/** Runs the commands of `skein mesh` against a mesh from `openMesh`, as in `new Desk(mesh).answer({ verb: 'status' })`. */
export const Desk: typeof Commands.Desk = requiredOnUse(import.meta.url, '../compat/mesh/commands', 'Desk');
export type Desk = Commands.Desk;
