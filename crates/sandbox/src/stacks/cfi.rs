//! Finds the caller of a frame with the call frame information in `.eh_frame`, which stripping keeps.

use gimli::{
    BaseAddresses, CfaRule, EhFrame, EhFrameHdr, EndianSlice, EvaluationResult,
    FrameDescriptionEntry, LittleEndian, Register, RegisterRule, UnwindContext, UnwindExpression,
    UnwindSection as _, Value,
};
use object::{Object as _, ObjectSection as _, ReadRef};

use super::registers::Registers;
use crate::processor::frames::{self, PROGRAM_COUNTER, REGISTERS, STACK_POINTER};
use crate::symbols::Elf;
use crate::trace::Memory;

/// Most operations of one expression, which could loop.
const MOST_OPERATIONS: u32 = 200;

type Bytes<'a> = EndianSlice<'a, LittleEndian>;

/// What called a frame.
pub(super) enum Caller {
    /// A function, with its registers after the return.
    Function(Registers),
    /// A signal. The registers are those of the code that it interrupted.
    Signal(Registers),
    /// Nothing: the thread began here.
    Nothing,
}

/// The call frame information of one file.
pub(super) struct Cfi {
    entries: Box<[u8]>,
    /// The sorted index in `.eh_frame_hdr`. A static program may have none.
    index: Option<Box<[u8]>>,
    bases: BaseAddresses,
}

impl Cfi {
    pub(super) fn of<'a, R: ReadRef<'a>>(elf: &Elf<'a, R>) -> Option<Cfi> {
        let entries = elf.section_by_name(".eh_frame")?;
        let index = elf.section_by_name(".eh_frame_hdr");

        let bases = BaseAddresses::default()
            .set_eh_frame(entries.address())
            .set_eh_frame_hdr(index.as_ref().map_or(0, |index| index.address()));
        Some(Cfi {
            entries: entries.data().ok()?.into(),
            index: index.and_then(|index| Some(index.data().ok()?.into())),
            bases,
        })
    }

    /// Returns the caller of the frame that stands at an address of the file. `None` if that is uncertain.
    pub(super) fn caller(
        &self,
        address: u64,
        registers: &Registers,
        memory: &Memory,
    ) -> Option<Caller> {
        let mut section = EhFrame::new(&self.entries, LittleEndian);
        section.set_vendor(frames::VENDOR);
        let entry = self.entry(&section, address)?;
        let mut context = UnwindContext::new();
        let row =
            (entry.unwind_info_for_address(&section, &self.bases, &mut context, address)).ok()?;
        let returns_by = entry.cie().return_address_register();
        if row.register(returns_by) == Some(RegisterRule::Undefined) {
            return Some(Caller::Nothing);
        }

        let load = |at: u64| memory.words(at).ok().map(|[word]| word);
        let evaluate = |expression: &UnwindExpression<usize>, initial: Option<u64>| {
            let expression = expression.get(&section).ok()?;
            let mut evaluation = expression.evaluation(entry.cie().encoding());
            evaluation.set_max_iterations(MOST_OPERATIONS);
            if let Some(initial) = initial {
                evaluation.set_initial_value(initial);
            }

            let mut state = evaluation.evaluate();
            loop {
                state = match state.ok()? {
                    EvaluationResult::Complete => {
                        return evaluation.value_result()?.to_u64(u64::MAX).ok();
                    }
                    EvaluationResult::RequiresMemory {
                        address, size: 8, ..
                    } => evaluation.resume_with_memory(Value::Generic(load(address)?)),
                    EvaluationResult::RequiresRegister { register, .. } => {
                        evaluation.resume_with_register(Value::Generic(registers.get(register)?))
                    }
                    _ => return None,
                };
            }
        };

        // The canonical frame address is the stack pointer before the call.
        let cfa = match row.cfa() {
            CfaRule::RegisterAndOffset { register, offset } => {
                registers.get(*register)?.checked_add_signed(*offset)?
            }
            CfaRule::Expression(expression) => evaluate(expression, None)?,
        };
        let restore = |register| match row.register(register) {
            None if register == STACK_POINTER => Some(cfa),
            None => registers
                .get(register)
                .filter(|_| frames::is_preserved(register)),
            Some(RegisterRule::SameValue) => registers.get(register),
            Some(RegisterRule::Offset(offset)) => load(cfa.checked_add_signed(offset)?),
            Some(RegisterRule::ValOffset(offset)) => cfa.checked_add_signed(offset),
            Some(RegisterRule::Register(other)) => registers.get(other),
            Some(RegisterRule::Expression(place)) => load(evaluate(&place, Some(cfa))?),
            Some(RegisterRule::ValExpression(value)) => evaluate(&value, Some(cfa)),
            Some(_) => None,
        };

        let mut caller = Registers::UNKNOWN;
        for register in (0..REGISTERS as u16).map(Register) {
            caller.set(register, restore(register));
        }

        // Until a function saves its return address, that is still in its register. The caller's own one is lost.
        let is_linked = row.register(returns_by).is_none() && returns_by != PROGRAM_COUNTER;
        let linked = registers.get(returns_by).filter(|_| is_linked);
        caller.set(PROGRAM_COUNTER, linked.or_else(|| restore(returns_by)));
        caller.set_link(None);

        if entry.is_signal_trampoline() {
            Some(Caller::Signal(caller))
        } else {
            Some(Caller::Function(caller))
        }
    }

    fn entry<'a>(
        &'a self,
        section: &EhFrame<Bytes<'a>>,
        address: u64,
    ) -> Option<FrameDescriptionEntry<Bytes<'a>>> {
        let index = (self.index.as_ref()).and_then(|index| {
            EhFrameHdr::new(index, LittleEndian)
                .parse(&self.bases, 8)
                .ok()
        });

        match index.as_ref().and_then(|index| index.table()) {
            Some(table) => {
                table.fde_for_address(section, &self.bases, address, EhFrame::cie_from_offset)
            }
            None => section.fde_for_address(&self.bases, address, EhFrame::cie_from_offset),
        }
        .ok()
    }
}
