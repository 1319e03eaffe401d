/**
 * Earlier releases created a directory for each attempt. A run that was stopped under one of them
 * still refers to it.
 */
import { join } from 'node:path';
import type { Places } from '../../../../../../runtime/embedded/places.ts';
import { taskSlug } from '../../../../../../features/runs/workspace/io/repository/names.ts';

export function attemptDirectory(
  places: Places,
  run: string,
  task: string,
  attemptNumber: number,
): string {
  return join(places.workspaces(run), `${taskSlug(task)}-${attemptNumber}`);
}
