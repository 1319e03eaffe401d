/** The word that was probably meant. */
export { hint } from '../../core/kernel/edit-distance.ts';
