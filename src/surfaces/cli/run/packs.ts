/** Loads the built-in goals. Only a run that has goals pays for the import. */
import type { GoalPack } from '../../../features/run/index.ts';

const PACKS = ['skein/delegation'];

export async function loadPacks(): Promise<readonly GoalPack[]> {
  const modules = await Promise.all(PACKS.map((name) => import(name) as Promise<{ readonly pack: GoalPack }>));
  return modules.map((module) => module.pack);
}
