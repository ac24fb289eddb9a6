// Drops the second click of a double click, and the repeats of a held Enter key.
//
// This cannot be left to each button: the first click may have put another one under the pointer.

/** Not every browser counts taps, so a tap this soon and this close after another is taken for the second of two. */
const DOUBLE_TAP_MS = 350;
const DOUBLE_TAP_PIXELS = 30;

function dropWithin(event: Event, selector: string): void {
  if (!(event.target instanceof Element && event.target.closest(selector))) return;
  event.preventDefault();
  event.stopPropagation();
}

const isDoubleTap = (first: PointerEvent, second: PointerEvent): boolean =>
  second.pointerType === "touch" &&
  second.timeStamp - first.timeStamp < DOUBLE_TAP_MS &&
  Math.hypot(second.clientX - first.clientX, second.clientY - first.clientY) < DOUBLE_TAP_PIXELS;

export function ignoreRepeats(): void {
  let previous: PointerEvent | undefined;
  let isSecondTap = false;
  const onPointerDown = (event: PointerEvent): void => {
    isSecondTap = previous !== undefined && isDoubleTap(previous, event);
    previous = event;
  };
  // A click by keyboard or script has the count 0.
  const onClick = (event: MouseEvent): void => {
    if (event.detail > (isSecondTap ? 0 : 1)) dropWithin(event, "button, a");
  };
  const onKeyDown = (event: KeyboardEvent): void => {
    if (event.repeat && event.key === "Enter") dropWithin(event, "button, a, input, select");
  };
  addEventListener("pointerdown", onPointerDown, true);
  addEventListener("click", onClick, true);
  addEventListener("keydown", onKeyDown, true);
}
