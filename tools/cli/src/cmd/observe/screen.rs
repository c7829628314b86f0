//! Takes a terminal over for a live view, and gives it back as it was.

use rustix::termios::{self, LocalModes, OptionalActions::Now, SpecialCodeIndex, Termios};
use std::io::{self, Read, Write, stdin, stdout};

/// Switches to the alternate screen and hides the cursor.
const ENTER: &str = "\x1b[?1049h\x1b[?25l";
const LEAVE: &str = "\x1b[?25h\x1b[?1049l";

pub struct Screen {
    /// The earlier modes of standard input. `None` if it is not a terminal.
    modes: Option<Termios>,
    /// The last frame.
    shown: String,
}

fn write(text: &str) -> io::Result<()> {
    stdout()
        .write_all(text.as_bytes())
        .and_then(|()| stdout().flush())
}

impl Screen {
    pub fn open() -> io::Result<Screen> {
        let screen = Screen {
            modes: termios::tcgetattr(stdin()).ok(),
            shown: String::new(),
        };
        if let Some(mut modes) = screen.modes.clone() {
            // Reads then return at once, and no key can stop the process with the screen taken.
            modes.local_modes -= LocalModes::ICANON | LocalModes::ECHO | LocalModes::ISIG;
            modes.special_codes[SpecialCodeIndex::VMIN] = 0;
            modes.special_codes[SpecialCodeIndex::VTIME] = 0;
            termios::tcsetattr(stdin(), Now, &modes)?;
        }
        write(ENTER).map(|()| screen)
    }

    /// Returns whether the user has pressed q or Ctrl-C, or the terminal is gone. Does not wait.
    pub fn wants_to_quit(&self) -> bool {
        let mut keys = [0; 64];
        self.modes.is_some()
            && (stdin().read(&mut keys).is_err() || keys.iter().any(|key| b"qQ\x03".contains(key)))
    }

    /// Shows what `lines` returns for the number of rows, cut to the terminal's size. A line after
    /// an empty one is a heading, and stands out.
    pub fn draw(&mut self, lines: impl FnOnce(usize) -> Vec<String>) -> io::Result<()> {
        let size = termios::tcgetwinsize(stdout())
            .ok()
            .filter(|size| size.ws_row > 0 && size.ws_col > 0);
        let (rows, width) = size.map_or((24, 80), |size| (size.ws_row.into(), size.ws_col.into()));
        let mut frame = String::new();
        let mut lines = lines(rows);
        lines.resize(rows, String::new());
        for (line, row) in lines.iter().zip(1_usize..) {
            let style = if row > 1 && lines[row - 2].is_empty() && !line.is_empty() {
                7
            } else {
                0
            };
            let line = crate::output::printable(line);
            frame += &format!("\x1b[{row}H\x1b[{style}m{line:<width$.width$}\x1b[0m");
        }
        if frame != self.shown {
            write(&frame)?;
            self.shown = frame;
        }
        Ok(())
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        let _ = write(LEAVE);
        if let Some(modes) = &self.modes {
            let _ = termios::tcsetattr(stdin(), Now, modes);
        }
    }
}
