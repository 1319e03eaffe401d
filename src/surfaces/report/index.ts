/** Self-contained HTML reports for runs and meshes. */
export { meshPage } from './mesh-page.ts';
export { keepReport } from './write.ts';
