/**
 * Draws the map of a mesh, one cell per agent, as base64 PNG images. There is one for the light theme and one for the dark,
 * because an image cannot use CSS variables.
 */
import type { Moment } from '../../compat/mesh/index.ts';
import { cellMap, type SectorBox } from '../console/page/cells.ts';
import { indexedPng } from './png.ts';
import { palette } from '../console/theme.ts';

export interface MapPicture {
  readonly width: number;
  readonly height: number;
  readonly light: string;
  readonly dark: string;
  readonly sectors: readonly SectorBox[];
}

export function meshMap({ cells, clustersPerSector, agentsPerCluster }: Moment): MapPicture {
  const { width, height, pixels, sectors } = cellMap(Buffer.from(cells, 'base64'), clustersPerSector, agentsPerCluster);
  const picture = (theme: 0 | 1): string => indexedPng(width, height, pixels, palette(theme)).toString('base64');
  return { width, height, light: picture(0), dark: picture(1), sectors };
}
