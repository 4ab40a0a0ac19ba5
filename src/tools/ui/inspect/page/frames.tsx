import type { ComponentChildren, RefObject } from 'preact';
import { useEffect, useReducer, useRef, useState } from 'preact/hooks';

/** Anything whose version increases when it changes. */
type Moving = { readonly version: number };

/**
 * Renders a component again when the player has moved. With `everyMs`, this happens at most once in that time, and
 * with `place` only while that element is visible.
 */
export function useMoves(player: Moving, everyMs = 0, place?: RefObject<HTMLElement | null>): void {
  const [, refresh] = useReducer((count: number) => count + 1, 0);
  const shown = useRef({ version: -1, atMs: Number.NEGATIVE_INFINITY });
  const isVisible = useRef(true);
  useEffect(() => {
    if (!place?.current) return;
    const observer = new IntersectionObserver((entries) => {
      isVisible.current = entries.at(-1)?.isIntersecting ?? true;
    });
    observer.observe(place.current);
    return () => observer.disconnect();
  }, [place]);
  useEffect(() => {
    const next = (nowMs: number) => {
      frame = requestAnimationFrame(next);
      const { version, atMs } = shown.current;
      if (player.version === version || nowMs - atMs < everyMs || !isVisible.current) return;
      shown.current = { version: player.version, atMs: nowMs };
      refresh(0);
    };
    let frame = requestAnimationFrame(next);
    return () => cancelAnimationFrame(frame);
  }, [player, everyMs]);
}

type ThrottledProps = {
  readonly player: Moving;
  readonly class: string;
  readonly children: () => ComponentChildren;
};

/** The least time between two updates of text. */
const TEXT_INTERVAL_MS = 200;

/** A part of the page with text. It follows the player a few times a second, and only while it is visible. */
export function Throttled({ player, class: name, children }: ThrottledProps) {
  const place = useRef<HTMLDivElement>(null);
  useMoves(player, TEXT_INTERVAL_MS, place);
  return (
    <div class={name} ref={place}>
      {children()}
    </div>
  );
}

/** The current size of an element, in CSS pixels. */
export function useSize<E extends HTMLElement>() {
  const ref = useRef<E>(null);
  const [size, setSize] = useState({ width: 0, height: 0 });
  useEffect(() => {
    const element = ref.current;
    if (element === null) return;
    const observer = new ResizeObserver(() =>
      setSize({ width: element.clientWidth, height: element.clientHeight }),
    );
    observer.observe(element);
    return () => observer.disconnect();
  }, []);
  return { ref, size };
}
