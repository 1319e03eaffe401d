/** Re-exports `hint`, which suggests the closest known name for a mistyped one. */
export { hint } from '../../core/kernel/edit-distance.ts';
